package loader

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
)

// barWidth is the number of characters of a bar.
const barWidth = 24

// progress shows how far a file has come, in one line that is written again and again. It may be
// used by several goroutines.
type progress struct {
	out   io.Writer // nil: nothing is shown
	now   func() time.Time
	name  string
	size  int64 // of the file; 0 if unknown
	began time.Time

	mu    sync.Mutex
	rows  int64
	read  int64
	shown time.Time
}

// add notes rows that are written, and how much of the file was read for them.
func (p *progress) add(rows, read int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rows += rows
	p.read = max(p.read, read)
	if now := p.now(); p.out != nil && now.Sub(p.shown) >= 100*time.Millisecond {
		p.shown = now
		fmt.Fprintf(p.out, "\r%s\x1b[K", p.line(now))
	}
}

func (p *progress) line(now time.Time) string {
	took := max(now.Sub(p.began), time.Millisecond)
	line := fmt.Sprintf("%s  %s rows  %s/s", p.name, grouped(p.rows), grouped(int64(float64(p.rows)/took.Seconds())))
	if p.size == 0 || p.read == 0 {
		return line
	}
	done := min(float64(p.read)/float64(p.size), 1)
	left := time.Duration(float64(took) * (1 - done) / done).Round(time.Second)
	full := int(done * barWidth)
	return fmt.Sprintf("%s  %s%s %3.0f %%  %s left", line, strings.Repeat("█", full), strings.Repeat("░", barWidth-full), done*100, left)
}

// clear removes the line.
func (p *progress) clear() {
	if p.out != nil {
		fmt.Fprint(p.out, "\r\x1b[K")
	}
}

// grouped writes a number with commas between thousands.
func grouped(n int64) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
