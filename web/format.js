// Formats quantities for display. A missing or negative value becomes a dash.

/** @typedef {(value: number | null | undefined) => string} Format */

/**
 * @param {[number, string][]} units ascending sizes and their suffixes
 * @returns {Format}
 */
const scaled = (units) => (value) => {
  if (typeof value !== 'number' || !(value >= 0)) return '–';
  const [size, suffix] = units.filter(([unit]) => value >= unit).at(-1) ?? units[0];
  const amount = value / size;
  return Number(amount.toFixed(amount < 100 ? 1 : 0)) + suffix;
};

export const formatRate = scaled([[1, ''], [1e3, 'k'], [1e6, 'M']]);
export const formatBytes = scaled([[1, ' B'], [1e3, ' kB'], [1e6, ' MB'], [1e9, ' GB']]);
export const formatMicros =
  scaled([[1, ' µs'], [1e3, ' ms'], [1e6, ' s'], [60e6, ' min'], [3600e6, ' h'], [86400e6, ' d']]);

/** @param {number} ms Unix time */
export const formatClock = (ms) => new Date(ms).toTimeString().slice(0, 8);
