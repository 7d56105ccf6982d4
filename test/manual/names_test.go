package manual

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/config"
)

var (
	inCode      = regexp.MustCompile("`[^`\n]+`")
	metric      = regexp.MustCompile(`\bkalam_[a-z]+_[a-z_]+\b`)
	systemTable = regexp.MustCompile(`\bsystem\.[a-z_]+\b`)
	setting     = regexp.MustCompile(`^([a-z_]+)\.([a-z_]+)$`)
)

// checkNames checks that the metrics, system tables and settings named on a page exist.
func (r *reader) checkNames(t *testing.T, page string) {
	t.Helper()
	text := strings.ReplaceAll(read(t, page), "@system.", "") // part of a Google address
	metrics := r.metrics(t)
	for _, name := range metric.FindAllString(text, -1) {
		// A metric that has no samples yet appears only in the source code.
		short := strings.SplitN(name, "_", 3)[2]
		if !strings.Contains(metrics, "# TYPE "+name+" ") && !inProgram(t, strconv.Quote(name)) && !inProgram(t, strconv.Quote(short)) {
			t.Errorf("%s: the server has no metric %s", page, name)
		}
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(systemTable.FindAllString(text, -1)))) {
		if _, err := r.server.SQL(t.Context(), "DESCRIBE "+name); err != nil {
			t.Errorf("%s: %s: %v", page, name, err)
		}
	}
	for _, quoted := range inCode.FindAllString(text, -1) {
		if m := setting.FindStringSubmatch(strings.Trim(quoted, "`")); m != nil && isSection(m[1]) && !isSetting(m[0]) {
			t.Errorf("%s: there is no setting %s", page, m[0])
		}
	}
}

func (r *reader) metrics(t *testing.T) string {
	t.Helper()
	res, err := r.server.HTTP.Get(r.server.URL + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("status %d: %v", res.StatusCode, err)
	}
	return string(text)
}

func inProgram(t *testing.T, text string) bool {
	t.Helper()
	return slices.ContainsFunc(files(t, ".go"), func(file string) bool { return strings.Contains(read(t, file), text) })
}

func isSetting(name string) bool {
	return slices.ContainsFunc(config.Keys(), func(k config.Key) bool { return k.Name == name })
}

func isSection(name string) bool {
	return slices.ContainsFunc(config.Keys(), func(k config.Key) bool { return strings.HasPrefix(k.Name, name+".") })
}

// TestDependencies checks that docs/internals/dependencies.md justifies each direct module dependency.
func TestDependencies(t *testing.T) {
	t.Parallel()
	page, modules := read(t, "docs/internals/dependencies.md"), read(t, "go.mod")
	for _, m := range regexp.MustCompile(`(?m)^(?:require )?\s*(\S+\.\S+/\S+) v\S+$`).FindAllStringSubmatch(modules, -1) {
		if name, _, _ := strings.Cut(m[1], "/providers/"); !strings.Contains(page, name) {
			t.Errorf("docs/internals/dependencies.md does not say what %s is for", m[1])
		}
	}
	for _, m := range regexp.MustCompile(`(?m)\b[a-z]+\.[a-z]+/[\w./-]+`).FindAllString(page, -1) {
		if !strings.Contains(modules, m) {
			t.Errorf("docs/internals/dependencies.md has %s, which is not needed", m)
		}
	}
}
