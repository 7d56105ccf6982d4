import { computed, shallowRef, toValue, watch } from 'vue';
import { Follower } from './follower.js';
import { encode } from './json.js';

/** @type {typeof import('./vue.js').useLiveQuery<any>} */
export const useLiveQuery = (client, sql, options = {}) => {
  const current = () => {
    const given = toValue(options);
    return { ...given, params: toValue(given.params)?.map((param) => toValue(param)) };
  };
  const snapshot = shallowRef(client.live(null).snapshot);
  const follower = new Follower(client, (next) => (snapshot.value = next));
  watch(() => encode([toValue(sql), current()]), () => follower.follow(toValue(sql), current()), { immediate: true });
  // Unlike onScopeDispose, this also ends the query after rendering on a server.
  watch(() => 0, (_value, _former, onCleanup) => onCleanup(() => follower.stop()), { immediate: true });
  return {
    rows: computed(() => snapshot.value.rows),
    columns: computed(() => snapshot.value.columns),
    status: computed(() => snapshot.value.status),
    error: computed(() => snapshot.value.error),
    warnings: computed(() => snapshot.value.warnings),
    hasMore: computed(() => snapshot.value.hasMore),
    loadMore: () => snapshot.value.loadMore(),
    optimistic: (update, write) => snapshot.value.optimistic(update, write),
  };
};
