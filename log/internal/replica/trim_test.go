package replica

import (
	"reflect"
	"slices"
	"testing"

	"kalamlog.dev/kalam/log/internal/types"
)

func TestDamagedListOfStartsIsRefused(t *testing.T) {
	t.Parallel()
	want := trimmed{Index: 77, Starts: []trimmedStart{{types.Partition{Table: 1, ID: 0}, 1200}}}
	data, err := want.encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeTrimmed(data)
	if got.CRC = 0; err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	for bit := range 8 * len(data) {
		damaged := slices.Clone(data)
		damaged[bit/8] ^= 1 << (bit % 8)
		if _, err := decodeTrimmed(damaged); err == nil {
			t.Errorf("accepted %s", damaged)
		}
	}
}
