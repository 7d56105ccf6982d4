/**
 * Rejects options that would silently have no effect, such as a misspelled one.
 * @param {string} method
 * @param {any} options
 * @param {string[]} names
 */
export function checkOptions(method, options, names) {
  if (Object.prototype.toString.call(options) !== '[object Object]' || Object.keys(options).some((name) => !names.includes(name))) {
    throw new TypeError(`the options of ${method} are { ${names.join(', ')} }`);
  }
  if (options.signal && !('aborted' in options.signal)) throw new TypeError('signal must be an AbortSignal');
}
