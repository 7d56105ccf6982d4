// Package synccount detects a state store that has silently reverted to an older state, because it
// is corrupt or was restored. A small file next to the store, FLOOR, records how many times the
// store was synced. When the store is opened, this count is compared with the count in the store.
package synccount
