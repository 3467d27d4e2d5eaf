// State that survives a reload of this tab. Names include the page's path, because a proxy may
// serve several clusters from one origin. If storage is full or blocked, state lasts until reload.

/** @type {Map<string, unknown>} */
const cache = new Map();

/**
 * @param {string} name
 * @returns {any} null if nothing readable is stored
 */
export function recall(name) {
  if (cache.has(name)) return cache.get(name);
  try {
    return JSON.parse(sessionStorage.getItem(`${location.pathname} ${name}`) ?? 'null');
  } catch {
    return null;
  }
}

/**
 * @param {string} name
 * @param {unknown} value
 */
export function remember(name, value) {
  cache.set(name, value);
  try {
    sessionStorage.setItem(`${location.pathname} ${name}`, JSON.stringify(value));
  } catch (error) {
    console.warn(`${name} will not survive a reload: ${error}`);
  }
}
