// Numbers, sizes and times as text. An unknown value is a dash, never a zero.

export const UNKNOWN = "–";

/** @typedef {number | null | undefined} Figure */

const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });

/**
 * @param {(value: number) => string} format
 * @returns {(value: Figure) => string}
 */
const known = (format) => (value) => (typeof value === "number" ? format(value) : UNKNOWN);

/**
 * @param {number} value
 * @param {number} base
 * @param {string[]} units
 */
function scaled(value, base, units) {
    let unit = 0;
    for (; value >= 999.5 && unit < units.length - 1; unit++) value /= base;
    return short.format(value < 0.005 ? 0 : Number(value.toFixed(2))) + units[unit];
}

export const count = known((value) => whole.format(value));
export const compact = known((value) => scaled(value, 1000, ["", "k", "M", "G"]));
export const bytes = known((value) =>
    scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB"]));
export const percent = known((share) => `${whole.format(share * 100)}%`);
export const rate = known((value) => `${compact(value)}/s`);
export const byteRate = known((value) => `${bytes(value)}/s`);

export const milliseconds = known((value) => {
    if (value < 999.5) return `${short.format(value)} ms`;
    if (value < 120e3) return `${short.format(value / 1e3)} s`;
    if (value < 7200e3) return `${whole.format(value / 60e3)} min`;
    if (value < 172800e3) return `${whole.format(value / 3600e3)} h`;
    return `${whole.format(value / 86400e3)} d`;
});
export const seconds = known((value) => (value === 0 ? "0 s" : milliseconds(value * 1000)));

/** @param {number} value @param {number} [digits] */
const padded = (value, digits = 2) => String(value).padStart(digits, "0");

/** The time of day in the browser's zone. */
export const clock = known((time) => {
    const date = new Date(time);
    return [date.getHours(), date.getMinutes(), date.getSeconds()].map((n) => padded(n)).join(":");
});

/** A producer chooses its timestamps, so one may be outside the calendar. */
export const dateTime = known((time) => {
    const date = new Date(time);
    if (time < 0) return UNKNOWN;
    if (Number.isNaN(date.getTime())) return String(time);
    const day = `${date.getFullYear()}-${padded(date.getMonth() + 1)}-${padded(date.getDate())}`;
    return `${day} ${clock(time)}`;
});

/** @param {number} number @param {string} noun */
export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;

/** "under_replicated" and "PrepareCommit" as "Under replicated" and "Prepare commit". */
export function words(/** @type {string} */ name) {
    const text = name.replace(/([a-z])([A-Z])/g, "$1 $2").replace(/_/g, " ").toLowerCase();
    return text.charAt(0).toUpperCase() + text.slice(1);
}

/** @template T @param {T[]} items @param {(item: T) => Figure} figure */
export const sum = (items, figure) => items.reduce((total, one) => total + (figure(one) || 0), 0);
