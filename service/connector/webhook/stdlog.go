package webhook

import (
	"bytes"
	"io"
	"log"
	"sync"
)

// filterStandardLog keeps net/http from logging the bytes that follow a complete reply. They can repeat the
// request with its secrets, and a Transport has no logger of its own.
var filterStandardLog = sync.OnceFunc(func() { log.SetOutput(logFilter{log.Writer()}) })

type logFilter struct{ io.Writer }

func (f logFilter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("Unsolicited response received on idle HTTP channel")) {
		return len(line), nil
	}
	return f.Writer.Write(line)
}
