package http

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call/errorclass"
)

// problemCodes reads the codes from the source, so that a new one cannot be forgotten here.
func problemCodes(t *testing.T) []problem.Code {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../../internal/problem/problem.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var codes []problem.Code
	ast.Inspect(file, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			return true
		}
		if typ, ok := spec.Type.(*ast.Ident); ok && typ.Name == "Code" {
			text, err := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
			if err != nil {
				t.Fatal(err)
			}
			codes = append(codes, problem.Code(text))
		}
		return true
	})
	return codes
}

func TestEveryCodeIsInTheErrorTable(t *testing.T) {
	t.Parallel()
	codes := problemCodes(t)
	if len(codes) < 30 {
		t.Fatalf("only %d codes found", len(codes))
	}
	state := regexp.MustCompile(`^[0-9A-Z]{5}$`)
	for _, code := range codes {
		c := errorclass.Of(code)
		if (c.Status == http.StatusInternalServerError) != (code == problem.Internal) {
			t.Errorf("%s has status %d", code, c.Status)
		}
		if c.Status < 400 || c.Status > 599 || !state.MatchString(c.SQLState) {
			t.Errorf("%s is %+v", code, c)
		}
	}
}

func TestProblemOfAnyError(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		code problem.Code
	}{
		{errors.New("open /secret/path: permission denied"), problem.Internal},
		{fmt.Errorf("layer: %w", problem.New(problem.NotNull, "x")), problem.NotNull},
		{errors.Join(nil, problem.New(problem.BadJSON, "x")), problem.BadJSON},
		{fmt.Errorf("read: %w", &http.MaxBytesError{Limit: 5}), problem.BodyTooLarge},
		{fmt.Errorf("run: %w", context.Canceled), problem.Cancelled},
		{context.DeadlineExceeded, problem.Timeout},
		{echo.ErrNotFound, problem.NotFound},
		{echo.ErrMethodNotAllowed, problem.MethodNotAllowed},
		{echo.ErrStatusRequestEntityTooLarge, problem.BodyTooLarge},
		{echo.ErrUnsupportedMediaType, problem.BadRequest},
		{echo.ErrInternalServerError, problem.Internal},
	} {
		p := response.Problem(c.err)
		if p.Code != c.code {
			t.Errorf("%v is %s, want %s", c.err, p.Code, c.code)
		}
		if c.code == problem.Internal && p.Message != "the server failed" {
			t.Errorf("a fault of the server leaks %q", p.Message)
		}
	}
}

// TestCauseIsLogged checks that the cause of an internal error appears only in the server log.
func TestCauseIsLogged(t *testing.T) {
	cause := errors.New("a vector is broken")
	for _, c := range []struct {
		err  error
		want string
	}{
		{cause, `error="a vector is broken"`},
		{problem.New(problem.Internal, "the query failed").Because(cause), `error="internal: the query failed" cause="a vector is broken"`},
	} {
		var out strings.Builder
		ctx := &request.Context{Context: t.Context(), Logger: slog.New(slog.NewTextHandler(&out, nil))}
		w, status := response.Describe(httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/sql", nil), c.err)
		if !strings.HasSuffix(out.String(), c.want+"\n") {
			t.Errorf("%v is logged as %s", c.err, out.String())
		}
		if status != http.StatusInternalServerError || strings.Contains(w.Message+w.Hint, "vector") {
			t.Errorf("%v is answered with %d and %+v", c.err, status, w)
		}
	}
}

func TestErrorsOfTransactions(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql(counterTable)
	s.in("new", "", "BEGIN; "+increment)
	for sql, state := range map[string]string{
		"SAVEPOINT a": "25P01", "BEGIN READ ONLY; " + increment: "25006", "BEGIN; RELEASE a": "3B001", "SET lock_timeout = 1; " + increment: "55P03",
		"SET none = 1": "42704", "SET lock_timeout = x": "22023", "EXECUTE a": "26000", "PREPARE a AS SELECT 1; PREPARE a AS SELECT 1": "42P05",
	} {
		if a := s.in("new", "", sql); !strings.Contains(string(a.body), `"sqlstate":"`+state) {
			t.Errorf("%s: %s, want %s", sql, a.body, state)
		}
	}
	if w := response.WireError(&problem.Error{Code: problem.ForeignKey, Object: problem.Object{Constraint: "c"}}); w.SQLState != "23503" || w.Constraint != "c" {
		t.Errorf("got %+v", w)
	}
}
