"""Figures as they are printed, their ratio, and whether they meet a goal."""

from statistics import median

from workloads import Row

NOT_PEERS = ("aegislb", "floor")


def figure_text(value: float | None) -> str:
    if value is None:
        return "-"
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}"


def printed(value: float) -> float:
    return float(figure_text(value).replace(",", ""))


def ratio(figures: dict[str, float]) -> float | None:
    """Return aegislb's printed figure divided by the lowest printed figure of a peer, to two decimals."""
    best = min((printed(value) for name, value in figures.items() if name not in NOT_PEERS), default=0.0)
    return round(printed(figures["aegislb"]) / best, 2) if best > 0 and "aegislb" in figures else None


def paired_text(samples: dict[str, list[float]]) -> str:
    """Return the median over the rounds of aegislb's sample divided by that of the best peer in the same round."""
    ours = samples.get("aegislb", [])
    best = min((values for name, values in samples.items() if name not in NOT_PEERS), key=median, default=[])
    if len(ours) < 2 or len(best) != len(ours) or min(best) <= 0:
        return "-"
    return f"{median(a / b for a, b in zip(ours, best)):.2f}"


def judge(row: Row, figures: dict[str, float]) -> tuple[str, str]:
    """Return the row's goal as text, and "met", "MISSED" or "" if there is nothing to compare."""
    ours = printed(figures["aegislb"]) if "aegislb" in figures else None
    if row.at_least is not None:
        goal, met = f"{row.at_least:,.0f} {row.unit}", None if ours is None else ours >= row.at_least
    elif row.at_most is not None:
        goal, met = f"{row.at_most:,.0f} {row.unit}", None if ours is None else ours <= row.at_most
    else:
        to_best = ratio(figures)
        goal, met = f"{row.of_best:.2f}", None if to_best is None else to_best <= row.of_best
    return goal, {None: "", True: "met", False: "MISSED"}[met]
