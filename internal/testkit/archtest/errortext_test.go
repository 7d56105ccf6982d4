package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"testing"
)

// readsErrorText lists the packages and functions that may inspect the text of an error, with the
// source of that text. Other code uses errors.Is, errors.As and the fields of problem.Error.
var readsErrorText = map[string]string{
	"query/duck":           "DuckDB",
	"query/duck/duckerror": "DuckDB",

	// Libraries and servers whose errors have no types.
	"api/http/request.unknownMember":         "encoding/json",
	"materializer/validate.unknownField":     "encoding/json",
	"cmd/cli.Handle":                         "net/http",
	"cmd/internal/reach.explain":             "net/http",
	"cmd/internal/reach.reason":              "crypto/x509",
	"internal/sql/builtin.compileRegexp":     "regexp",
	"internal/format/tabular.isEncrypted":    "parquet-go",
	"log.Is":                                 "dragonboat",
	"log/raftstore.diskError":                "dragonboat",
	"materializer/storage/redis.awaitLoaded": "Redis",
	"query/parse.invalidEscape":              "pg_query",
	"query/parse.pgProblem":                  "pg_query",
	"query/routine/plpgsql/syntax.parseStub": "pg_query",
	"query/parse.asWritten":                  "pg_query",

	"materializer/objstore/bucket.RetrieveWithCredContext": "minio-go",

	// Texts for which earlier releases store or send no other field.
	"flusher/compact.checkEarlierCompactions": "system.jobs",
	"materializer/matview.Cause":              "the stored status of a view",
	"link.forgetIfLost":                       "a server of any release",
	"link.areLate":                            "a server of any release",
	"cmd/internal/shell.send":                 "a server of any release",
	"cmd/internal/shell.hadNoEffect":          "a server of any release",

	// HTTP does not carry the Reason.
	"cluster/backup.Fetch": "the server that makes a backup",

	// These only shorten what is logged or printed.
	"api/http/response.Describe": "any error",
	"query/view/maintain.step":   "any error",
	"cmd/internal/events.cause":  "any error",
}

func TestErrorsAreNotRecognizedByText(t *testing.T) {
	t.Parallel()
	used := map[string]bool{}
	eachFile(t, func(pkg, name string) {
		if floor(folder(pkg)) >= floor("test") {
			return
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			place := pkg
			if f, ok := d.(*ast.FuncDecl); ok && readsErrorText[pkg] == "" {
				place += "." + f.Name.Name
			}
			for _, at := range inspections(d) {
				used[place] = true
				if readsErrorText[place] == "" {
					t.Errorf("%s: %s inspects the text of an error; use its Code, Reason or Subject", files.Position(at), place)
				}
			}
		}
	})
	for place := range readsErrorText {
		if !used[place] {
			t.Errorf("%s no longer needs its entry in readsErrorText", place)
		}
	}
}

// inspectors matches the functions of strings, bytes and regexp that search a text or take it apart.
var inspectors = regexp.MustCompile(`^(Contains|HasPrefix|HasSuffix|Cut|Index|LastIndex|Split|Fields|TrimPrefix|TrimSuffix|EqualFold|Match|Find|Sscan)`)

// inspections returns the places in a declaration that search or compare the text of an error.
func inspections(d ast.Decl) (found []token.Pos) {
	texts := errorTexts{}
	ast.Inspect(d, func(n ast.Node) bool {
		inspects := false
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				if name, ok := n.Lhs[i].(*ast.Ident); ok && texts.has(value) {
					texts[name.Name] = true
				}
			}
		case *ast.CallExpr:
			f, ok := n.Fun.(*ast.SelectorExpr)
			inspects = ok && inspectors.MatchString(f.Sel.Name) && slices.ContainsFunc(n.Args, texts.has)
		case *ast.BinaryExpr:
			inspects = (n.Op == token.EQL || n.Op == token.NEQ) && (texts.has(n.X) || texts.has(n.Y)) && !isZero(n.Y)
		case *ast.SwitchStmt:
			inspects = texts.has(n.Tag)
		}
		if inspects {
			found = append(found, n.Pos())
		}
		return true
	})
	return found
}

// isZero includes nil, because the Error method of an iterator returns an error, and 0 for the Hint of a Raft message.
func isZero(e ast.Expr) bool {
	if name, ok := e.(*ast.Ident); ok {
		return name.Name == "nil"
	}
	literal, ok := e.(*ast.BasicLit)
	return ok && (literal.Value == `""` || literal.Value == "0")
}

// errorTexts holds the variables to which the text of an error was assigned.
type errorTexts map[string]bool

func (texts errorTexts) has(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return texts[e.Name]
	case *ast.SelectorExpr:
		return e.Sel.Name == "Message" || e.Sel.Name == "Hint"
	case *ast.CallExpr:
		f, ok := e.Fun.(*ast.SelectorExpr)
		if !ok {
			return false
		}
		switch f.Sel.Name {
		case "Error", "BareMessage":
			return len(e.Args) == 0
		case "ToLower", "ToUpper", "TrimSpace":
			return slices.ContainsFunc(e.Args, texts.has)
		}
	}
	return false
}

func TestInspections(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		`_ = strings.Contains(p.Message, "unknown")`:                   1,
		`_ = pattern.MatchString(problem.As(err).Hint)`:                1,
		`m := strings.ToLower(err.Error()); _ = strings.Index(m, "a")`: 1,
		`_ = err.Error() == "a"`:                                       1,
		`switch p.Message {}`:                                          1,
		`_ = p.Hint != ""`:                                             0,
		`_ = strings.Contains(p.Subject, "a")`:                         0,
		`_ = fmt.Errorf("a: %s", p.Message)`:                           0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+body+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(inspections(file.Decls[0])); got != want {
			t.Errorf("%s: found %d, want %d", body, got, want)
		}
	}
}
