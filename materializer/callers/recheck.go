package callers

// Recheck makes the Watcher examine all callers again although the rights have not changed, as is
// needed when an identity provider withdraws a key. It does not wait for the result.
func (w *Watcher) Recheck() {
	w.revision.Store(0)
	w.rouse()
}
