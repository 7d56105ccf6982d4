package numeric

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"
)

func TestAppendIntWritesWhatStrconvDoes(t *testing.T) {
	numbers := []int64{math.MinInt64, math.MaxInt64}
	for power := int64(1); power < math.MaxInt64/10; power *= 10 {
		numbers = append(numbers, 10*power-1, 10*power, 10*power+1, -power, math.MaxInt64/power)
	}
	for n := range int64(10_000) { // in each group of four digits
		numbers = append(numbers, n, n*10_000+9_999-n, n*1_0000_0000, n*1_0001_0001_0001)
	}
	for _, n := range numbers {
		if got, want := string(AppendInt([]byte("n="), n)), "n="+strconv.FormatInt(n, 10); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}

func TestEveryFractionOfASecond(t *testing.T) {
	for n := int64(1); n < 1_000_000; n++ {
		if got, want := string(AppendMicros([]byte("."), n)), strings.TrimRight(fmt.Sprintf(".%06d", n), "0"); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}

func BenchmarkAppendInt(b *testing.B) {
	buf := make([]byte, 0, 32)
	for _, least := range []int64{1, 100_000, 1_766_554_432_000} {
		b.Run(fmt.Sprint(least, " by AppendInt"), func(b *testing.B) {
			for i := range int64(b.N) {
				buf = AppendInt(buf[:0], least+i&0xff)
			}
		})
		b.Run(fmt.Sprint(least, " by strconv"), func(b *testing.B) {
			for i := range int64(b.N) {
				buf = strconv.AppendInt(buf[:0], least+i&0xff, 10)
			}
		})
	}
}
