package install

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// npm installs only the root of a git repository, so the manifest there must describe link/js.
func TestRootManifestDescribesTheClient(t *testing.T) {
	t.Parallel()
	read := func(dir string) (manifest map[string]any) {
		text, err := os.ReadFile(filepath.Join(root, dir, "package.json"))
		must(t, err)
		must(t, json.Unmarshal([]byte(strings.ReplaceAll(string(text), "link/js/", "")), &manifest))
		return manifest
	}
	got, want := read("."), read("link/js")
	for _, name := range []string{"type", "scripts", "devDependencies"} {
		delete(want, name)
	}
	want["files"] = append(want["files"].([]any), "package.json") // it declares the files to be modules
	if !reflect.DeepEqual(got, want) {
		t.Errorf("package.json has\n%v\nwant\n%v", got, want)
	}
}
