package archtest

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "kalamlog.dev/kalam"

// floors are the top folders from the ground up, "." being the module's own package. A package may
// import packages of its own folder and of the floors below; folders of one floor do not import
// each other.
var floors = [][]string{
	{"internal"},
	{"log"},
	{"materializer"},
	{"query", "flusher"},
	{"subscribe"},
	{"service"},
	{"api"},
	{"cluster"},
	{"server"},
	{"."},
	{"cmd"},
	{"test"},
	{"bench", "examples"},
}

// Outside programs use these packages, directly or through link, so they may import only the listed
// packages of this module.
var forOthers = map[string][]string{
	"api/wire":              nil,
	"link":                  {"api/wire", "internal/net/http1", "internal/net/mux", "internal/sql/sqlquote"},
	"internal/sql/sqlquote": nil,
	"internal/net/mux":      {"internal/net/cork", "internal/net/http1"},
	"internal/net/cork":     nil,
	"flusher/shard":         {"internal/problem"},
}

// Commands, test programs and benchmarks are such programs themselves: they may use the client.
const client = "link"

func TestImportsPointDown(t *testing.T) {
	eachFile(t, func(pkg, path string) { checkFile(t, pkg, path) })
}

// eachFile visits the Go files of the module, except for tests.
func eachFile(t *testing.T, visit func(pkg, path string)) {
	t.Helper()
	root := filepath.Join("..", "..", "..")
	seen := 0
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && path != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules" || d.Name() == "testdata") {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		pkg, err := filepath.Rel(root, filepath.Dir(path))
		if err != nil {
			return err
		}
		seen++
		visit(filepath.ToSlash(pkg), path)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if seen < 50 {
		t.Errorf("only %d files checked: the walk has lost its way", seen)
	}
}

func checkFile(t *testing.T, pkg, path string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
	if err != nil {
		t.Fatal(err)
	}
	for _, spec := range file.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Fatal(err)
		}
		if target, ours := within(imported); ours && !mayImport(pkg, target) {
			t.Errorf("%s imports %s, which is not below it", path, target)
		}
		if imported == "log" {
			t.Errorf("%s imports the standard log package; use log/slog", path)
		}
	}
}

// within returns the folder of an imported package if it is one of the module.
func within(imported string) (folder string, ours bool) {
	if imported == module {
		return ".", true
	}
	return strings.CutPrefix(imported, module+"/")
}

func mayImport(pkg, target string) bool {
	if allowed, ok := forOthers[pkg]; ok {
		return slices.Contains(allowed, target)
	}
	from, to := folder(pkg), folder(target)
	if floor(from) >= floor("cmd") && target == client {
		return true
	}
	if from == "service" && target == "api/wire" { // the public types, which import nothing
		return true
	}
	if pkg == "api/http" && target == "link/js" { // only the files of the JavaScript client
		return true
	}
	if pkg == "cmd/kalam-demo" && target == "test/process" { // the demo starts servers as tests do
		return true
	}
	return from == to || floor(to) >= 0 && floor(to) < floor(from)
}

func folder(pkg string) string {
	top, _, _ := strings.Cut(pkg, "/")
	return top
}

// floor returns the number of the folder's floor, or -1 if it has none.
func floor(folder string) int {
	return slices.IndexFunc(floors, func(f []string) bool { return slices.Contains(f, folder) })
}

func TestMayImport(t *testing.T) {
	for _, c := range []struct {
		pkg, target string
		want        bool
	}{
		{"materializer", "log", true},
		{"materializer", "internal/sql/expr", true},
		{"materializer/storage/pebble", "materializer/storage", true},
		{"log", "materializer", false},
		{"query", "flusher", false},
		{"api/http", "server", false},
		{"cmd/kalam", "test/process", false},
		{"flusher", "query", false},
		{"internal/sql/expr", "materializer", false},
		{"internal/sql/expr", "internal/problem", true},
		{"link", "api/wire", true},
		{"link", "internal/problem", false},
		{"api/wire", "internal/problem", false},
		{"cmd/kalam", "link", true},
		{"bench/peers", "link", true},
		{"api", "link", false},
		{"cmd/kalam", ".", true},
		{".", "server", true},
		{".", "test/process", false},
		{"api", ".", false},
		{"elsewhere", "log", false},
	} {
		if got := mayImport(c.pkg, c.target); got != c.want {
			t.Errorf("mayImport(%s, %s) = %v", c.pkg, c.target, got)
		}
	}
}

func TestQueryHasFewFolders(t *testing.T) {
	entries, err := os.ReadDir(filepath.Join("..", "..", "..", "query"))
	if err != nil {
		t.Fatal(err)
	}
	const limit = 15
	if folders := slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !e.IsDir() }); len(folders) > limit {
		t.Errorf("query has %d folders, want at most %d; put a new package in the folder of its subject", len(folders), limit)
	}
}

func TestTypesHaveFewMethods(t *testing.T) {
	const limit = 100
	receiver := regexp.MustCompile(`(?m)^func \((?:\w+ )?\*?(\w+)`)
	counts := map[string]int{}
	eachFile(t, func(pkg, path string) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range receiver.FindAllSubmatch(text, -1) {
			counts[pkg+"."+string(m[1])]++
		}
	})
	if counts["log.Log"] == 0 {
		t.Error("no methods were found")
	}
	for name, n := range counts {
		if n > limit {
			t.Errorf("%s has %d methods, want at most %d; give one of its jobs to another type", name, n, limit)
		}
	}
}
