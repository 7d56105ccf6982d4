package spill

// filter is a Bloom filter of a fixed size, which the trees of a File share. The bits of a key are in
// one word.
type filter []uint64

// filterBlocks is the size of a filter. By default, 1% of the lookups pass it in vain at 10,000,000 keys.
const filterBlocks = 2048

func (f filter) locate(hash uint64) (word *uint64, mask uint64) {
	return &f[(hash>>32)*uint64(len(f))>>32], 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63) | 1<<(hash>>18&63)
}

func (f filter) add(hash uint64) {
	word, mask := f.locate(hash)
	*word |= mask
}

func (f filter) lacks(hash uint64) bool {
	word, mask := f.locate(hash)
	return *word&mask != mask
}
