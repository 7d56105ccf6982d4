package cow

import "kalamlog.dev/kalam/internal/system/baretree"

// The trees are neither generic nor inlined, so that only this package compiles the methods of the
// B-tree. Package baretree gives the reason.

type stringTree struct{ tree baretree.Tree[string, any] }

//go:noinline
func (t *stringTree) clone() stringTree { return stringTree{baretree.Copy(&t.tree)} }

//go:noinline
func (t *stringTree) len() int { return baretree.Of(&t.tree).Len() }

//go:noinline
func (t *stringTree) get(key string) (any, bool) { return baretree.Of(&t.tree).Get(key) }

//go:noinline
func (t *stringTree) set(key string, value any) { baretree.Of(&t.tree).Set(key, value) }

//go:noinline
func (t *stringTree) delete(key string) (any, bool) { return baretree.Of(&t.tree).Delete(key) }

//go:noinline
func (t *stringTree) ascend(from string, yield func(string, any) bool) {
	baretree.Of(&t.tree).Ascend(from, yield)
}

type intTree struct{ tree baretree.Tree[uint64, any] }

//go:noinline
func (t *intTree) clone() intTree { return intTree{baretree.Copy(&t.tree)} }

//go:noinline
func (t *intTree) len() int { return baretree.Of(&t.tree).Len() }

//go:noinline
func (t *intTree) get(key uint64) (any, bool) { return baretree.Of(&t.tree).Get(key) }

//go:noinline
func (t *intTree) set(key uint64, value any) { baretree.Of(&t.tree).Set(key, value) }

//go:noinline
func (t *intTree) delete(key uint64) (any, bool) { return baretree.Of(&t.tree).Delete(key) }

//go:noinline
func (t *intTree) ascend(from uint64, yield func(uint64, any) bool) {
	baretree.Of(&t.tree).Ascend(from, yield)
}
