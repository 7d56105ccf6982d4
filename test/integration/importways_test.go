package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// kalam load, the row API and the preview of the console store the same values with the same notes.
func TestWaysToImportAgree(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	asFlags := strings.NewReplacer("spaces=", "--spaces ", "decimal=", "--decimal ")
	for i, c := range []struct{ file, values, note string }{
		{"id, v\n1, Ann\n2, \" Lee, Bo\"\n3, \n", "<Ann>< Lee, Bo>", "are skipped"},
		{"id,v\n1, Ann\n", "< Ann>", "are kept"},
		{"id,v\n1,(7.25)\n2,1.50-\n3,\u22122\n", "<-7.25><-1.5><-2.0>", "read as negative"},
		{"id,v\n1,1.500\n", "<1.5>", "decimal point"},
		{"id,v\n1,1.500\n2,2.25\n", "<1.5><2.25>", ""},
		{"id,v\n1,(030)\n", "<(030)>", ""},
	} {
		table := fmt.Sprint("t", i)
		check := func(way string, notes []string, want string) {
			t.Helper()
			got := s.sql(fmt.Sprintf("SELECT '[' || string_agg('<' || v::TEXT || '>', '' ORDER BY id) || ']' FROM %s", table))
			if !strings.Contains(got, "["+c.values+"]") || asFlags.Replace(strings.Join(notes, "\n")) != want {
				t.Errorf("%s of %q: got %s with the notes %q, want %s with %q", way, c.file, got, notes, c.values, want)
			}
			s.sql("DELETE FROM " + table)
		}
		var notes []string
		for line := range strings.Lines(s.load(fileOf(t, table+".csv", []byte(c.file)))) {
			if note, ok := strings.CutPrefix(line, "note: "); ok {
				notes = append(notes, strings.TrimSpace(note))
			}
		}
		want := strings.Join(notes, "\n")
		if !strings.Contains(want, c.note) || c.note == "" && want != "" {
			t.Errorf("%q has the notes %q, want %q", c.file, want, c.note)
		}
		check("kalam load", notes, want)

		var reply struct {
			Warnings []string
			File     struct{ Notes []string }
			Rows     json.RawMessage
		}
		rows := "/v1/tables/default/" + table + "/rows"
		must(t, json.Unmarshal([]byte(s.body(http.MethodPost, rows+"?format=csv", c.file)), &reply))
		check("the row API", reply.Warnings, want)
		must(t, json.Unmarshal([]byte(s.body(http.MethodPost, "/v1/files/read", c.file)), &reply))
		s.body(http.MethodPost, rows, string(reply.Rows))
		check("the preview", reply.File.Notes, want)
	}
}

func TestFilePreviewOptionsAndErrors(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	for _, c := range []struct{ query, file, want string }{
		{"limit=1&type.b=TEXT", "a,b\n1,2\n3,4\n", `"row_count":2},"rows":[{"a":1,"b":"2"}]}`},
		{"spaces=keep", "a, b\n1, x\n", `"b":" x"`},
		{"", "Report\n\na, b, c\n1, x, \"y, z\"\n", `{"a":1,"b":"x","c":"y, z"}`},
		{"", "a;b\n1;(3,4)\n", `"b":"(3,4)"`},
		{"type.b=JSON", "a,b\n1,2\n3,x\n", `"b":2}],"error":{"code":"invalid_value","message":"row 2: `},
		{"skip=-1", "a\n1\n", "not a valid value of skip"},
		{"", "PK\x03\x04", "damaged or incomplete"},
	} {
		if got := s.body(http.MethodPost, "/v1/files/read?"+c.query, c.file); !strings.Contains(got, c.want) {
			t.Errorf("%q with %q: got %s, want %s", c.file, c.query, got, c.want)
		}
	}
}

func TestContinuedLoadReadsSpacesAlike(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	path := fileOf(t, "u.csv", []byte("n, sku\n1, A\n"))
	s.load(path, "--spaces", "keep")
	must(t, os.WriteFile(path, []byte("n, sku\n1, A\n2, B\n"), 0o600))
	s.load(path)
	s.wantAnswer(`SELECT sku FROM u ORDER BY n`, `[[" A"],[" B"]]`)

	s.sql(`CREATE TABLE keyed (n INT, sku TEXT PRIMARY KEY); INSERT INTO keyed VALUES (0, ' A')`)
	s.want(s.load(fileOf(t, "keyed.csv", []byte("n, sku\n1, A\n")), "--mode", "upsert"), "are kept")
	s.wantAnswer(`FROM keyed`, `[[1," A"]]`)
	s.want(s.body(http.MethodPost, "/v1/tables/default/keyed/rows?format=csv&mode=upsert", "n, sku\n2, A\n"), "are kept")
	s.wantAnswer(`FROM keyed`, `[[2," A"]]`)
	s.sql(`CREATE TABLE keyless AS FROM keyed`)
	s.load(fileOf(t, "keyless.csv", []byte("n, sku\n3, B\n")))
	s.wantAnswer(`SELECT sku FROM keyless ORDER BY n`, `[[" A"],[" B"]]`)
}
