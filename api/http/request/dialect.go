package request

import "kalamlog.dev/kalam/internal/problem"

// IsPostgres reports whether the member "dialect" of a request selects PostgreSQL's.
func IsPostgres(dialect string) (bool, error) {
	if dialect != "" && dialect != "kalam" && dialect != "postgres" {
		return false, problem.New(problem.BadRequest, "there is no dialect %q", dialect).WithHint("use kalam or postgres")
	}
	return dialect == "postgres", nil
}
