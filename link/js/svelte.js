/** @type {typeof import('./svelte.js').useLiveQuery<any>} */
export const useLiveQuery = (client, sql, options) => client.live(sql, options);
