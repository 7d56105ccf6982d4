package pgtest

import "testing"

func TestResultsAndErrors(t *testing.T) {
	pg := Start(t).Connect(t)
	r := pg.MustExec("SELECT 1 + $1 AS n, NULL, ''", "2")
	if row := r.Rows[0]; r.Columns[0] != "n" || *row[0] != "3" || row[1] != nil || *row[2] != "" {
		t.Errorf("got %+v", r)
	}
	if _, err := pg.Exec("SELECT 1 / 0"); SQLState(err) != "22012" {
		t.Errorf("division by zero: %v", err)
	}
}
