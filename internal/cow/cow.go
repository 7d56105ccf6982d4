// Package cow implements a sorted copy-on-write map. Copying takes constant time, because the copy
// and the original share all unmodified data.
package cow

import (
	"cmp"

	"github.com/tidwall/btree"
)

// Map is a sorted map. The zero value is empty and ready to use. Once several goroutines use a Map
// it must not be changed any more; reading and cloning it is then safe.
type Map[K cmp.Ordered, V any] struct{ btree.Map[K, V] }

// Clone returns a copy that may be changed. btree's Copy writes to its receiver. Here this is m, a
// copy that nobody else uses, and not the original.
func (m Map[K, V]) Clone() Map[K, V] { return Map[K, V]{*m.Copy()} }
