import { computed, shallowRef, toValue, watch } from 'vue';
import { encode } from './json.js';

/** @type {typeof import('./vue.js').useLiveQuery<any>} */
export const useLiveQuery = (client, sql, options = {}) => {
  const current = () => {
    const given = toValue(options);
    return { ...given, params: toValue(given.params)?.map((param) => toValue(param)) };
  };
  const snapshot = shallowRef(client.live(null).snapshot);
  watch(() => encode([toValue(sql), current()]), (_key, _former, onCleanup) => {
    snapshot.value = client.live(null).snapshot; // remains if the arguments are invalid
    onCleanup(client.live(toValue(sql), current()).subscribe((next) => (snapshot.value = next)));
  }, { immediate: true });
  return {
    rows: computed(() => snapshot.value.rows),
    columns: computed(() => snapshot.value.columns),
    status: computed(() => snapshot.value.status),
    error: computed(() => snapshot.value.error),
    hasMore: computed(() => snapshot.value.hasMore),
    loadMore: () => snapshot.value.loadMore(),
    optimistic: (update, write) => snapshot.value.optimistic(update, write),
  };
};
