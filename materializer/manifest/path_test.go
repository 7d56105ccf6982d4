package manifest

import (
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

func TestPaths(t *testing.T) {
	t.Parallel()
	folder := Folder(&catalog.Table{ID: 1007, Namespace: "my app", Name: "été-2"}, 12, "01a2-b3")
	if want := "data/my_app._t__2-1007/12-01a2-b3"; folder != want {
		t.Errorf("the folder is %s, want %s", folder, want)
	}
	for path, want := range map[string]struct {
		table log.TableID
		flush int64
	}{
		folder + "/a.parquet":           {1007, 12},
		"data/app.t-1000/3/a.parquet":   {1000, 3},
		"data/app.t-x/3/a.parquet":      {},
		"data/app.t-1000/y-3/a.parquet": {},
		"data/app.t-1000":               {},
		"other/app.t-1000/3/a.parquet":  {},
		"":                              {},
	} {
		if table, flush := ParsePath(path); table != want.table || flush != want.flush {
			t.Errorf("%q belongs to table %d, flush %d", path, table, flush)
		}
	}
}

func TestIsDataFile(t *testing.T) {
	t.Parallel()
	folder := Folder(&catalog.Table{ID: 1007, Namespace: "my app", Name: "été-2"}, 12, "019b6f3a-7c00-7abc-8def-0123456789ab")
	for _, path := range []string{folder + "/a.parquet", folder + "/a.parquet.tmp"} {
		if !IsDataFile(path) {
			t.Errorf("%s is not a data file", path)
		}
	}
	for _, path := range []string{
		folder + "/notes.txt", folder + "/copy/a.parquet", folder + ".bak/a.parquet", "data/old/" + folder + "/a.parquet",
		"data/app.t-1000/2026-12-27/a.parquet", "data/app.t-1000/2026/a.parquet", "data/sales.eu-2026/12-27/a.parquet",
	} {
		if IsDataFile(path) {
			t.Errorf("%s is a data file", path)
		}
	}
}
