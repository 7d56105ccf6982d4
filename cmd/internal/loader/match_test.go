package loader

import "testing"

func TestVersionsOfAFileAreRecognized(t *testing.T) {
	t.Parallel()
	hashes := func(rows string) (all []uint64) {
		for _, row := range rows {
			all = append(all, uint64(row))
		}
		return all
	}
	for _, c := range []struct {
		name, written, file string // a row is a letter; _ was not written
		samePath            bool
		missing             string // the rows of file that are to be written
	}{
		{"unchanged", "abc", "abc", false, ""},
		{"grown", "aab", "aabab", false, "ab"},
		{"rejected row corrected", "ab_de", "abcde", false, "c"},
		{"rejected row removed", "aa_aa", "aaaa", false, ""},
		{"written row corrected", "abcde", "abXde", true, "X"},
		{"sorted and grown", "cabd", "abcde", true, "e"},
		{"another file that shares rows", "abcde", "abXde", false, "abXde"},
		{"another file with the first row", "a", "ab", false, "ab"},
		{"the next day's file", "abcd", "aXYZ", true, "aXYZ"},
		{"the next day's file of few values", "abbaabab", "bababbaa", true, "bababbaa"},
	} {
		var e entry
		for place, hash := range hashes(c.written) {
			if hash != '_' {
				e.add(place, hash)
			}
		}
		m, missing := (&journal{entries: []entry{e}}).match(hashes(c.file)), ""
		for i, known := range m.known {
			if !known || !m.sameFile(c.samePath) {
				missing += c.file[i : i+1]
			}
		}
		if missing != c.missing {
			t.Errorf("%s: %q would be written, want %q", c.name, missing, c.missing)
		}
	}
}
