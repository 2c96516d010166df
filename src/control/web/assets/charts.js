// Graphs of the last hour, and bars of daily traffic.

import {card, html, svg} from "./dom.js";
import {bytes, clock, count, decimal, duration, milliseconds} from "./format.js";

const HOUR_S = 3600, WIDTH = 360, HEIGHT = 100;
const SPANS_S = [300, 600, 900, 1800]; // the time axis of a node that has less than an hour of history
let pointer = null; // from 0 to 1, while the pointer is over a graph

export function setPointer(fraction) {
    pointer = fraction;
}

// Rounds up to 1, 2 or 5 times a power of ten.
function ceiling(value) {
    const power = 10 ** Math.floor(Math.log10(value || 1));
    return power * [1, 2, 5, 10].find(factor => factor * power >= value);
}

const path = (classes, d) => svg("path", {"class": classes, d, "vector-effect": "non-scaling-stroke"});

function figure({title, legend, top, labels, description}, shapes) {
    return html("figure", {"data-key": title},
        html("figcaption", {}, html("h3", {}, title), html("ul", {class: "legend"}, legend.map(({name, color, text}) =>
            html("li", {class: color}, `${name} `, html("b", {}, text))))),
        html("div", {class: "axis"}, top),
        svg("svg", {"class": "plot", "viewBox": `0 0 ${WIDTH} ${HEIGHT}`, "preserveAspectRatio": "none", "role": "img",
            "aria-label": description}, path("grid", `M0 0H${WIDTH}M0 ${HEIGHT / 2}H${WIDTH}`), shapes),
        html("div", {class: "axis"}, labels.map(label => html("span", {}, label))));
}

// A null value leaves a gap.
function line(xs, values, top) {
    return values.map((value, i) => {
        if (value === null)
            return "";
        const point = `${xs[i].toFixed(1)} ${(HEIGHT - HEIGHT * value / top).toFixed(1)}`;
        return i === 0 || values[i - 1] === null ? `M${point}h0` : `L${point}`;
    }).join("");
}

const spanOf = times => SPANS_S.find(seconds => seconds >= times[times.length - 1] - times[0]) || HOUR_S;
const spanName = times => spanOf(times) === HOUR_S ? "hour" : `${spanOf(times) / 60} minutes`;

function graph(times, title, format, series) {
    const end = times[times.length - 1], span = spanOf(times);
    const xs = times.map(time => WIDTH * (1 - (end - time) / span));
    const peak = Math.max(0, ...series.flatMap(s => s.values)), top = ceiling(peak);
    const at = pointer === null ? xs.length - 1 : xs.findIndex(x => x >= pointer * WIDTH);
    return figure({
        title,
        top: format(top),
        labels: [`${duration(span)} ago`, pointer === null ? "now" : clock(1000 * times[at])],
        legend: series.map(s => ({...s, text: s.values[at] === null ? "–" : format(s.values[at])})),
        description: `${title} during the last ${spanName(times)}, peak ${format(peak)}`,
    }, [
        ...series.map(s => path(`line ${s.color}`, line(xs, s.values, top))),
        pointer !== null && path("cursor", `M${xs[at]} 0V${HEIGHT}`),
    ]);
}

export function historyCard(history) {
    const {time} = history;
    if (time.length === 0)
        return card("Recent load", "", html("p", {class: "muted"}, "The first point appears 10 seconds after the start."));
    const rate = (key, name, color) =>
        ({name, color, values: history[key].map((n, i) => 1000 * n / history.duration_ms[i])});
    const latency = (name, color) =>
        ({name, color, values: history[`first_byte_${name}_us`].map(us => us ? us / 1000 : null)});
    const classes = [["2xx", "green"], ["3xx", "blue"], ["4xx", "amber"], ["5xx", "red"]]
        .map(([name, color]) => rate(name, name, color)).filter(s => s.values.some(Boolean));
    return card(`Last ${spanName(time)}`, "", html("div", {class: "graphs"},
        graph(time, "Connections", count, [{name: "open", color: "blue", values: history.connections}]),
        classes.length > 0 ? graph(time, "Responses per second", decimal, classes)
            : graph(time, "Sessions per second", decimal, [rate("sessions", "new", "blue"), rate("failed", "failed", "red")]),
        graph(time, "Bandwidth", n => `${bytes(n)}/s`, [rate("bytes_in", "in", "blue"), rate("bytes_out", "out", "violet")]),
        graph(time, "Time to first byte", milliseconds, [latency("p50", "blue"), latency("p95", "violet")])));
}

// `days` maps a UTC date to its ingress, egress and total.
export function dailyBars(title, days) {
    const DAYS = 31, step = WIDTH / DAYS;
    const dates = Array.from({length: DAYS}, (_, i) =>
        new Date(Date.now() - (DAYS - 1 - i) * 86400000).toISOString().slice(0, 10));
    const totals = dates.map(date => days[date] || {ingress: 0, egress: 0, total: 0});
    const peak = Math.max(...totals.map(day => day.total)), top = ceiling(peak);
    const sum = key => bytes(totals.reduce((n, day) => n + day[key], 0));
    const bar = (color, i, from, size) => svg("rect", {class: color, x: (i + 0.15) * step, width: 0.7 * step,
        y: HEIGHT * (1 - (from + size) / top), height: HEIGHT * size / top});
    return figure({
        title,
        top: bytes(top),
        labels: [dates[0], dates[DAYS - 1]],
        legend: [{name: "ingress", color: "blue", text: sum("ingress")}, {name: "egress", color: "violet", text: sum("egress")}],
        description: `Daily traffic, peak ${bytes(peak)}`,
    }, totals.map(({ingress, egress}, i) => svg("g", {},
        svg("title", {}, `${dates[i]}: ingress ${bytes(ingress)}, egress ${bytes(egress)}`),
        bar("blue", i, 0, ingress), bar("violet", i, ingress, egress))));
}
