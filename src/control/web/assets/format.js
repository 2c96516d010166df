// Formats numbers, sizes and times.

const integers = new Intl.NumberFormat("en", {maximumFractionDigits: 0});
const fractions = new Intl.NumberFormat("en", {maximumSignificantDigits: 2});

export const count = n => integers.format(Number(n || 0));
export const decimal = n => n < 10 ? fractions.format(n) : count(n);
export const plural = (n, word) => `${count(n)} ${word}${n === 1 ? "" : "s"}`;
export const milliseconds = ms => `${decimal(Number(ms))} ms`;
export const joined = (...parts) => parts.filter(Boolean).join(" · ");

// Local time, as in "2026-11-24 16:21:05".
export const clock = time => time ? new Date(time).toLocaleString("sv") : "";

export const age = time => duration(Math.max(0, (Date.now() - new Date(time)) / 1000));

// Decimal units, as in `show traffic`.
export function bytes(size) {
    const units = ["B", "kB", "MB", "GB", "TB", "PB"];
    let n = Number(size || 0), i = 0;
    for (; n >= 999.5 && i < units.length - 1; i++)
        n /= 1000;
    return `${i > 0 && n < 100 ? n.toFixed(1) : Math.round(n)} ${units[i]}`;
}

export function duration(seconds) {
    const units = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]];
    const at = units.findIndex(([size]) => Math.max(seconds, 1) >= size);
    const [size, unit] = units[at], next = units[at + 1];
    const rest = next ? Math.floor(seconds % size / next[0]) : 0;
    return `${Math.floor(seconds / size)} ${unit}${rest ? ` ${rest} ${next[1]}` : ""}`;
}
