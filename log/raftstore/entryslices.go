package raftstore

import (
	"sync"
	_ "unsafe" // for go:linkname
)

// Each time a group has applied all that it has, dragonboat makes room for the next 512 entries. That
// is 41 KB for each write of a lone client, four fifths of all that it allocates. Only a file in the
// working directory of the process can set another size, or who knows the variables.

//go:linkname entrySliceSize github.com/lni/dragonboat/v4/internal/raft.entrySliceSize
var entrySliceSize uint64 // entries to make room for

//go:linkname minEntrySliceSize github.com/lni/dragonboat/v4/internal/raft.minEntrySliceSize
var minEntrySliceSize uint64 // free room that is too little

// smallEntrySlices has dragonboat make room for fewer entries. More get more, as in any slice. It comes
// before the first group of the process.
var shrinkEntrySlices = sync.OnceFunc(func() { entrySliceSize, minEntrySliceSize = 32, 8 })
