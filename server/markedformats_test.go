package server

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/materializer/catalog"
)

func TestMarkedTablesWarnInAllFormats(t *testing.T) {
	s := startMarked(t)
	s.outdate(catalog.Stopped)
	for _, media := range []string{"text/csv", "application/x-ndjson", "application/vnd.apache.arrow.stream", "application/vnd.apache.parquet"} {
		for _, sql := range []string{"SELECT * FROM member", "SELECT md5(i::TEXT) FROM member, range(20000) r(i)"} { // the second is streamed
			r, err := http.NewRequestWithContext(s.context(), http.MethodPost, "http://"+s.HTTPAddr().String()+"/v1/sql", strings.NewReader(`{"sql":"`+sql+`"}`))
			s.check(err)
			r.SetBasicAuth("root", markedPassword)
			r.Header.Set("Accept", media)
			r.Close = true
			reply, err := http.DefaultClient.Do(r)
			s.check(err)
			_, err = io.Copy(io.Discard, reply.Body)
			s.check(err)
			s.check(reply.Body.Close())
			s.expect(media+" "+sql+": "+reply.Header.Get(wire.WarningsHeader)+reply.Trailer.Get(wire.WarningsHeader), stoppedText)
		}
	}
}
