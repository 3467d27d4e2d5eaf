// Keys and values are arbitrary bytes. The dashboard holds them as binary strings, with one
// character per byte, which compare in the same order as the server's keys.

/** @param {string} text */
const utf8 = (text) =>
  Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join('');

/** @param {string} bytes */
const hexEscapes = (bytes) =>
  Array.from(bytes, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`).join('');

/** @param {string | {base64: string}} value as in the HTTP API */
export const fromJson = (value) => (typeof value === 'string' ? utf8(value) : atob(value.base64));

/** @param {string} bytes */
export const toJson = (bytes) => ({ base64: btoa(bytes) });

/**
 * Shows visible UTF-8 characters as they are, a backslash doubled, and other bytes as \xNN.
 * @param {string} bytes
 */
export function escapeBytes(bytes) {
  const special =
    /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -~]/g;
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
  return bytes.replaceAll('\\', '\\\\').replace(special, (sequence) => {
    const text = decoder.decode(Uint8Array.from(sequence, (byte) => byte.charCodeAt(0)));
    return /[\p{C}\p{Z}\ufffd]/u.test(text) ? hexEscapes(sequence) : text;
  });
}

/**
 * The inverse of escapeBytes. Throws on an unknown escape.
 * @param {string} text
 */
export const unescapeBytes = (text) => utf8(text).replace(/\\(\\|x[\da-fA-F]{2})?/g, (_, code) => {
  if (!code) throw new Error('Invalid escape: write \\xNN for a byte or \\\\ for a backslash.');
  return code === '\\' ? code : String.fromCharCode(parseInt(code.slice(1), 16));
});

/**
 * The first key after all keys with this prefix, or '' if there is none.
 * @param {string} prefix
 */
export function prefixEnd(prefix) {
  const stem = prefix.replace(/\xff+$/, '');
  return stem && stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
}
