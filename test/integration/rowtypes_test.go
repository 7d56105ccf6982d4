package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestGeneratedTypes reads values of every column type with each client, and has the compiler of its
// language check them against the generated types. The programs are in testdata/types.
func TestGeneratedTypes(t *testing.T) {
	suite.Needs(t, "node")
	t.Parallel()
	r := newTypeRig(t)
	r.post(0)
	var lists []string
	for i, c := range r.types {
		if !strings.HasSuffix(c.column, "[]") {
			lists = append(lists, fmt.Sprintf("[c%d, NULL] AS c%[1]d", i))
		}
	}
	r.sql(`CREATE VIEW lists AS SELECT ` + strings.Join(lists, ", ") + ` FROM every;
		CREATE VIEW computed AS SELECT sum(id) AS total, INTERVAL '1 day' AS span, {'a': 1} AS record, 1::UTINYINT AS tiny,
			[[1]] AS nested, NULL AS nothing, [{'a': 1}] AS records FROM every;
		CREATE TABLE events (cart TEXT, version BIGINT, at TIMESTAMPTZ NOT NULL DEFAULT now(), note VARCHAR(9), PRIMARY KEY (cart, version))
			WITH (type = 'events');
		CREATE TABLE odd_names (a_b INT PRIMARY KEY, "a b" INT, class INT, "1" INT, "名" INT, "q""\'` + "`" + `, */" INT);
		INSERT INTO odd_names VALUES (1, 2, 3, 4, 5, 6);
		CREATE SCHEMA odd; CREATE TABLE odd.names (id INT PRIMARY KEY); CREATE TABLE "1 */ ""ﬁ" (id INT PRIMARY KEY)`)
	root, err := filepath.Abs("../..")
	must(t, err)
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata/types")))
	write := func(name, text string) { must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	execute := func(name string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "PYTHONPATH="+filepath.Join(root, "link/python/src"), "PYTHONDONTWRITEBYTECODE=1")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("%s %s: %v\n%s", name, args, err, out)
		}
		return string(out)
	}
	for lang, file := range map[string]string{"go": "db.go", "ts": "db.mts", "python": "db.py"} {
		source, warnings := r.succeed("", "types", "--lang", lang, "--package", "main")
		write(file, source)
		if omits := strings.Contains(warnings, "is omitted"); omits != (lang == "go") {
			t.Errorf("%s has the warnings %q", lang, warnings)
		}
	}

	r.want(execute("go", "run", "-C", root, filepath.Join(dir, "copy.go"), filepath.Join(dir, "db.go"), r.url), `[{"a_b":1,"a b":2,"class":3,"1":4,"名":5}]`)
	r.wrote(100)

	write("package.json", "{}")
	execute("npm", "install", "--prefer-offline", "--no-audit", "--ignore-scripts", "typescript@5.9.3")
	must(t, os.Symlink(filepath.Join(root, "link/js"), filepath.Join(dir, "node_modules/kalam-link")))
	write("rows.mts", execute("node", "print.mjs", r.url))
	execute("node", "node_modules/typescript/bin/tsc", "--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022", "rows.mts", "insert.mts")
	execute("node", "--input-type=module", "-e", fmt.Sprintf("await (await import('./insert.mjs')).insert(%q)", r.url))
	r.wrote(200)

	tools := filepath.Join(root, ".tools/python/bin")
	write("rows.py", execute(filepath.Join(tools, "python"), "copy_rows.py", r.url))
	execute(filepath.Join(tools, "mypy"), "--strict", "--python-version", "3.10", "--cache-dir", os.DevNull, "rows.py", "copy_rows.py")
	r.wrote(300)

	r.check("SELECT", r.selected())
	r.wantAnswer(`SELECT cart, version FROM events ORDER BY 1`, `[["go",1],["python",1],["ts",1],["ts",2]]`)
}
