package integration

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/s3test"
)

// downloaded returns the bytes that a node has read from storages.
func (s *served) downloaded() int {
	found := regexp.MustCompile(`kalam_storage_bytes_total{operation="get".*} (.+)`).FindStringSubmatch(s.body(http.MethodGet, "/metrics", ""))
	if found == nil {
		return 0
	}
	n, err := strconv.ParseFloat(found[1], 64)
	must(s.t, err)
	return int(n)
}

// testRanges reads a table that is many times as large as the cache.
func testRanges(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	c.S3.CacheBytes, c.S3.MetadataLookup, c.Storage.SmallTableRows = 256<<10, false, 0
	s := start(t, c)
	s.sql(s3test.CreateStorage("lake", r.proxy.Endpoint, r.folder))
	s.sql(`CREATE TABLE r (id INT PRIMARY KEY, n INT, a TEXT, b TEXT) WITH (storage = 'lake', partitions = 1);
		INSERT INTO r SELECT range, range % 7, sha256(range::TEXT), sha256((-range)::TEXT) FROM range(40000)`)
	s.flush("r", 1)
	s.sql(`DELETE FROM r WHERE id = 6`)
	path, checksum := s.cell(`SELECT path FROM system.data_files`), s.cell(`SELECT lower(hex(checksum)) FROM system.data_files`)
	key := r.Keys(t, r.folder)[0]
	size, err := strconv.Atoi(s.cell(`SELECT bytes FROM system.data_files`))
	must(t, err)

	s.wantAnswer(remoteSum, `[["39999 119989"]]`)
	s.wantAnswer(remoteSum+` AS OF TIMESTAMP $1`, `[["39999 119989"]]`, s.cell(`SELECT now()`))
	s.want(s.sql(`BEGIN; DELETE FROM r WHERE id = 5; `+remoteSum+`; ROLLBACK`), "39998 119984")
	s.body(http.MethodGet, "/iceberg/v1/namespaces/default/tables/r", "")
	file := fmt.Sprintf("/iceberg/files/%s/data/%.16x.parquet", s.cell(`SELECT id FROM system.tables WHERE name = 'r'`), sha256.Sum256([]byte(path)))
	if header, _ := s.ask(http.MethodHead, file, ""); header.Get("Content-Length") != strconv.Itoa(size) {
		t.Errorf("HEAD of a file of %d bytes: %v", size, header)
	}
	s.want(s.body(http.MethodGet, file, "", "Range", "bytes=-4"), "PAR1")
	if got := s.downloaded(); got > size/5 {
		t.Errorf("%d bytes were downloaded for the small columns of %d", got, size)
	}

	const texts = `SELECT count(*)::INT FROM r WHERE a = sha256(id::TEXT)`
	r.proxy.Set(s3test.Denied)
	s.want(s.statement(texts), `storage \"lake\" is unavailable`)
	r.proxy.Set(s3test.None)
	s.await(texts, "39999")
	content := s.body(http.MethodGet, file, "")
	if fmt.Sprintf("%x", sha256.Sum256([]byte(content))) != checksum {
		t.Errorf("the download of %d bytes differs from the file of %d", len(content), size)
	}

	// DuckDB would return a flipped bit as data.
	s.stop()
	value := fmt.Appendf(nil, "%x", sha256.Sum256([]byte("-20000")))[8:24]
	damaged := bytes.Replace([]byte(content), value, bytes.Repeat([]byte("0"), len(value)), 1)
	if string(damaged) == content {
		t.Fatal("the value is not in the file")
	}
	must(t, r.Put(t.Context(), key, string(damaged)))
	s = start(t, c)
	const others = `SELECT count(*)::INT FROM r WHERE b = sha256((-id)::TEXT)`
	s.want(s.statement(others), "is missing or damaged in storage")
	s.until("the file is repaired", func() bool { return strings.Contains(s.statement(others), "[[39999]]") })
}
