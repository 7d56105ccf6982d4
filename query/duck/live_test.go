package duck

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

// TestLive compares the SQL function with random sets, while other sets are added and removed and
// the garbage collector runs.
func TestLive(t *testing.T) {
	suite.Long(t)
	db, err := Open(Options{DataDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	db.dead.next = maxFiles - 600 // so that numbers wrap around and are used again
	drawn := seed.Of(t)
	var all sync.WaitGroup
	for reader := range uint64(4) {
		all.Go(func() {
			rnd := rand.New(rand.NewPCG(drawn, reader))
			for range 40 {
				if err := compareLive(t, db, rnd); err != nil {
					t.Error(err)
				}
				runtime.GC()
			}
		})
	}
	all.Wait()
	if _, err := deadRows(t, db, 1000); err == nil {
		t.Error("a set that never was is known")
	}
}

func compareLive(t *testing.T, db *DB, rnd *rand.Rand) error {
	dead := offsets{}
	for range rnd.IntN(4) {
		bits := roaring64.New()
		for range rnd.IntN(2000) {
			bits.Add(rnd.Uint64N(1 << (1 + rnd.IntN(18))))
		}
		dead[log.PartitionID(rnd.IntN(6))] = bits
	}
	first := (*deadSet)(nil).with(dead)
	more := roaring64.BitmapOf(rnd.Uint64N(200_000))
	second, err := db.dead.add(first.with(offsets{2: more}), 6)
	if err != nil {
		return err
	}
	defer db.dead.drop(second)
	number, err := db.dead.add(first, 6)
	if err != nil {
		return err
	}
	defer db.dead.drop(number)

	got, err := deadRows(t, db, number)
	want := 0
	for p, bits := range dead {
		for it := bits.Iterator(); it.HasNext(); {
			if at := int(it.Next()); at < liveSpan {
				want += int(p)*liveSpan + at
			}
		}
	}
	if err == nil && got != want {
		err = fmt.Errorf("the places of the dead rows add up to %d, not %d", got, want)
	}
	return err
}

// liveSpan is how many rows of each of six partitions are looked up.
const liveSpan = 150_000

// deadRows adds up the numbers of the rows that are not live.
func deadRows(t *testing.T, db *DB, set int64) (sum int, err error) {
	c, err := db.Conn(t.Context())
	if err != nil {
		return 0, err
	}
	defer db.Release(c)
	text, err := c.Text(t.Context(), fmt.Sprintf("SELECT coalesce(sum(p * %[1]d + o), 0)::TEXT FROM range(6) p(p), range(%[1]d) o(o) WHERE NOT %[2]s",
		liveSpan, liveCall(set, "p", "o")))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(text)
}
