package query

import (
	"context"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// A caller who has signed in on a lagging node is checked again before an administrative statement
// or a write.
func TestRevokedCallersAdministerNothingOnALaggingNode(t *testing.T) {
	t.Parallel()
	first, lagging, fold := openPair(t)
	first.exec("CREATE USER gone SUPERUSER; CREATE USER demoted SUPERUSER; CREATE USER stays SUPERUSER")
	_, err := lagging.log.Barrier(t.Context())
	lagging.must(err)
	renew := func(c identity.Caller) (identity.Caller, error) {
		return lagging.state.Catalog().Rights().Caller(c.Name, c.Login, 0)
	}
	callers := map[string]identity.Caller{}
	for _, name := range []string{"gone", "demoted", "stays"} {
		callers[name], err = renew(identity.Caller{Name: name})
		lagging.must(err)
	}
	run := func(ctx context.Context, name, sql string) error {
		return lagging.Run(identity.NewContext(ctx, callers[name]), Request{SQL: sql, Renew: renew}, &collect{})
	}
	func() {
		fold.paused.Lock()
		defer fold.paused.Unlock()
		first.exec("DROP USER gone; ALTER USER demoted NOSUPERUSER")
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if err := run(ctx, "gone", "CREATE USER back SUPERUSER"); !problem.Is(err, problem.Timeout) {
			t.Errorf("while the node lags: %v", err)
		}
	}()
	for _, sql := range []string{
		"CREATE USER back SUPERUSER",
		"CREATE TOKEN 'back' FOR stays",
		"GRANT monitor TO demoted",
		"CREATE SCHEMA back",
		"EXECUTE AS USER 'stays' (CREATE SCHEMA other)",
	} {
		for name, code := range map[string]problem.Code{"gone": problem.Unauthorized, "demoted": problem.Forbidden} {
			if err := run(t.Context(), name, sql); !problem.Is(err, code) {
				t.Errorf("%s by %s: %v", sql, name, err)
			}
		}
	}
	first.exec("CREATE TABLE t (id INT PRIMARY KEY)")
	if err := run(t.Context(), "gone", "INSERT INTO t VALUES (1)"); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a write: %v", err)
	}
	gone := identity.NewContext(t.Context(), callers["gone"])
	if err := lagging.DropTopic(gone, "events"); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a topic request: %v", err)
	}
	lagging.must(run(t.Context(), "stays", "CREATE USER back SUPERUSER; CREATE SCHEMA back"))
}

func TestDemotedCallersWriteNothingOnALaggingNode(t *testing.T) {
	t.Parallel()
	first, lagging, _ := openPair(t)
	first.exec(`CREATE TABLE t (id INT PRIMARY KEY); GRANT ALL ON t TO authenticated; CREATE USER kim;
		CREATE USER adm SUPERUSER; CREATE USER byp BYPASSRLS; CREATE USER shop; GRANT impersonator TO shop`)
	_, err := lagging.log.Barrier(t.Context())
	lagging.must(err)
	before := lagging.state.Catalog().Rights()
	first.exec("ALTER USER adm NOSUPERUSER; ALTER USER byp NOBYPASSRLS; REVOKE impersonator FROM shop")
	_, err = lagging.log.Barrier(t.Context())
	lagging.must(err)
	const write = "INSERT INTO t VALUES (1)"
	for name, sql := range map[string]string{"adm": write, "byp": write, "shop": "EXECUTE AS USER 'kim' (" + write + ")", "kim": write} {
		caller, err := before.Caller(name, identity.Login{}, 0)
		lagging.must(err)
		err = lagging.Run(identity.NewContext(t.Context(), caller), Request{SQL: sql}, &collect{})
		if name == "kim" && err != nil || name != "kim" && !problem.Is(err, problem.Forbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Below feature version 6, a node catches up for each batch of a COPY or an upload.
func TestAdministratorsBatchWaitsForALaggingNode(t *testing.T) {
	t.Parallel()
	first, lagging, fold := openPair(t)
	first.exec("CREATE USER adm SUPERUSER")
	_, err := lagging.log.Barrier(t.Context())
	lagging.must(err)
	caller, err := lagging.state.Catalog().Rights().Caller("adm", identity.Login{}, 0)
	lagging.must(err)
	fold.paused.Lock()
	defer fold.paused.Unlock()
	first.exec("ALTER USER adm NOSUPERUSER")
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := lagging.Policies().Authorize(ctx, &caller, nil); ctx.Err() == nil {
		t.Errorf("the batch was checked against the old catalog at once: %v", err)
	}
}
