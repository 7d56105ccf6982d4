package scratch

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestOrderEqualsStableSort(t *testing.T) {
	for _, memory := range []int{1, 300, 5000, 0} {
		disk, r := Disk{Dir: t.TempDir(), Memory: memory}, rand.New(rand.NewPCG(1, 2))
		s := disk.New()
		var want [][2]string
		for i := range 500 {
			key, value := strings.Repeat(strconv.Itoa(r.IntN(20)), r.IntN(3)), strings.Repeat(strconv.Itoa(i), r.IntN(60))
			want = append(want, [2]string{key, value})
			if err := s.Add([]byte(key), []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		slices.SortStableFunc(want, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
		for range 2 {
			var got [][2]string
			err := s.Each(func(key, value []byte) error {
				got = append(got, [2]string{string(key), string(value)})
				return nil
			})
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("memory %d: %d records differ from the sorted ones: %v", memory, len(got), err)
			}
		}
		if names, _ := os.ReadDir(disk.Dir); len(names) > 0 || (s.file == nil) != (memory == 0) {
			t.Errorf("memory %d: file %v, names %v", memory, s.file, names)
		}
		s.Close()
	}
}

func TestFullDiskRefusesOnlyWrites(t *testing.T) {
	var full error
	s := Disk{Dir: t.TempDir(), Memory: 1, Room: func() error { return full }}.New()
	defer s.Close()
	s.Add(nil, []byte("a"))
	s.Add(nil, []byte("b"))
	full = errors.New("full")
	if err := s.Add(nil, []byte("c")); !errors.Is(err, full) {
		t.Errorf("Add: %v", err)
	}
	var got []byte
	err := s.Each(func(_, value []byte) error {
		got = append(got, value...)
		return nil
	})
	if err != nil || string(got) != "ab" {
		t.Errorf("Each: %q, %v", got, err)
	}
}
