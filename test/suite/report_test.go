package main

import (
	"slices"
	"strings"
	"testing"
)

func TestSummarize(t *testing.T) {
	const events = `
{"Action":"build-output","Output":"a.go:1: syntax error\n"}
{"Action":"output","Package":"/a","Test":"TestGood","Output":"hidden\n"}
{"Action":"skip","Package":"/a","Test":"TestGood/long"}
{"Action":"pass","Package":"/a","Test":"TestGood","Elapsed":1}
{"Action":"output","Package":"/a","Test":"TestBad","Output":"wrong value\n"}
{"Action":"fail","Package":"/a","Test":"TestBad","Elapsed":2}
{"Action":"output","Package":"/a","Test":"TestHung","Output":"panic: test timed out\n"}
{"Action":"fail","Package":"/a"}
{"Action":"skip","Package":"/b","Test":"TestLong"}
{"Action":"output","Package":"/b","Output":"PASS\n"}
{"Action":"output","Package":"/b","Output":"ok  \tb\n"}
{"Action":"pass","Package":"/b"}`
	const want = `a.go:1: syntax error
wrong value
panic: test timed out
ok  	b

Slowest tests:
   2.0s ./a TestBad
   1.0s ./a TestGood
   0.0s ./b TestLong

1 passed, 1 failed, 1 skipped
`
	var out strings.Builder
	r, err := summarize(strings.NewReader(events), &out)
	if err != nil {
		t.Fatal(err)
	}
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
	if !slices.Equal(r.skipped, []string{"./a TestGood", "./b TestLong"}) {
		t.Errorf("skipped: %q", r.skipped)
	}
}
