// Numbers, sizes and times as text.

export const NONE = "–";
export const UNKNOWN = "unknown";

const WHOLE = new Intl.NumberFormat("en-US");
const ROUNDED = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });

export function count(value: bigint | number | undefined): string {
  return value === undefined ? NONE : WHOLE.format(value);
}

export function rounded(value: number): string {
  return ROUNDED.format(value);
}

export function counted(value: bigint | number, noun: string): string {
  return `${count(value)} ${noun}${Number(value) === 1 ? "" : "s"}`;
}

export function bytes(value: bigint | number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(Number(value), 1)) / 10), units.length - 1);
  const scaled = Number(value) / 1024 ** power;
  return `${scaled < 1000 ? rounded(scaled) : count(Math.round(scaled))} ${units[power]}`;
}

export function duration(value: bigint | number): string {
  const ms = Number(value);
  const units = [[86_400_000, "d"], [3_600_000, "h"], [60_000, "min"], [1_000, "s"]] as const;
  const [size, unit] = units.find(([size]) => ms >= size) ?? [1, "ms"];
  return `${rounded(ms / size)} ${unit}`;
}

export function percent(fraction: number | undefined): string {
  return fraction === undefined ? NONE : `${Math.floor(fraction * 1000) / 10}%`;
}

/** Formats Unix milliseconds in UTC, as the server's log has them. */
export function time(ms: bigint | number | undefined): string {
  const date = new Date(Number(ms));
  return Number.isNaN(date.getTime()) ? NONE : date.toISOString().slice(0, 19).replace("T", " ");
}

export function sentence(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
