package raftstore

import (
	"sync"
	_ "unsafe" // for go:linkname
)

// Whenever a group has applied all of its entries, dragonboat allocates a slice for the next 512.
// For a single client, that is 41 KB per write, or four fifths of all allocations. The size can be
// changed only through a file in the process's working directory, or by linking to the variables.

//go:linkname entrySliceSize github.com/lni/dragonboat/v4/internal/raft.entrySliceSize
var entrySliceSize uint64 // capacity of a new slice

//go:linkname minEntrySliceSize github.com/lni/dragonboat/v4/internal/raft.minEntrySliceSize
var minEntrySliceSize uint64 // free capacity below which the slice is replaced

// shrinkEntrySlices makes dragonboat allocate smaller slices, which still grow as needed. It must
// be called before the first group of the process starts.
var shrinkEntrySlices = sync.OnceFunc(func() { entrySliceSize, minEntrySliceSize = 32, 8 })
