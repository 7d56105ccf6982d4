package policy

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestTriggersDoNotInterfere repeats TestNonInterference with triggers that list every row they get.
func TestTriggersDoNotInterfere(t *testing.T) {
	t.Parallel()
	rules := conditions()
	maps.Copy(rules, hiddenRules())
	maps.Copy(rules, requestRules())
	maps.Copy(rules, columnRules())
	p := &pair{t: t, drawer: drawer{seed.Rand(t), rules}, worlds: [2]*world{{node: startNode(t)}, {node: startNode(t)}}}
	p.begin("s")
	sql := `CREATE TABLE seen (line TEXT); GRANT SELECT, INSERT ON seen TO editor;
		CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF current_user = 'ann' THEN
				INSERT INTO s.seen VALUES (concat_ws(' ', TG_WHEN, TG_OP, OLD.id, OLD.body, NEW.id, NEW.body));
			END IF;
			RETURN coalesce(NEW, OLD);
		END $$`
	for _, table := range []string{"docs", "notes", "events"} {
		for _, when := range []string{"before", "after"} {
			sql += fmt.Sprintf("; CREATE TRIGGER %s %[1]s INSERT OR UPDATE OR DELETE ON %s FOR EACH ROW EXECUTE FUNCTION see()", when, table)
		}
	}
	for _, w := range p.worlds {
		w.admin(sql)
	}
	p.run("UPDATE notes SET n = n")
	if w := p.worlds[0]; len(w.admin("SELECT * FROM seen").Rows) == 0 {
		t.Fatal("no trigger has fired")
	}
	for range seed.Count(t, 80) {
		p.step()
	}
	p.run("DELETE FROM docs; DELETE FROM notes")
	p.run("SELECT line FROM seen ORDER BY line")
}

// TestNoWriteSkipsNewTrigger creates a trigger while the other nodes write to its table, which is in
// another Raft group than the catalog.
func TestNoWriteSkipsNewTrigger(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := startCluster(t)
	first := c.nodes[0]
	first.admin(`CREATE SCHEMA app; CREATE TABLE app.t (id INT PRIMARY KEY, marked BOOLEAN); GRANT INSERT ON app.t TO editor;
		CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.marked := true; RETURN NEW; END'`)
	var ids, created atomic.Int64
	var writers, writing sync.WaitGroup
	defer writers.Wait()
	defer created.Store(1)
	for i, n := range c.nodes[1:] {
		writing.Add(1)
		writers.Go(func() {
			w, began := &world{node: n, token: token("")}, sync.OnceFunc(writing.Done)
			for after := int64(0); after < 10; after += created.Load() {
				path, body := "/v1/tables/app/t/rows", fmt.Sprintf(`{"id": %d}`, ids.Add(1))
				if i == 0 {
					path, body = "/v1/sql", fmt.Sprintf(`{"sql": "INSERT INTO app.t VALUES (%d)"}`, ids.Add(1))
				}
				if reply, err := w.post(t.Context(), path, "", []byte(body)); err == nil {
					reply.Close()
				} else if errors.Is(err, errWrong) {
					t.Error(err)
				}
				began()
			}
		})
	}
	writing.Wait()
	first.admin("CREATE TRIGGER mark BEFORE INSERT ON app.t FOR EACH ROW EXECUTE FUNCTION mark()")
	count := func(where string) int {
		return len(first.admin("SELECT 1 FROM app.t WHERE " + where + " FOR SHARE").Rows)
	} // catches up
	unmarked := count("marked IS NULL")
	created.Store(1)
	writers.Wait()
	if now := count("marked IS NULL"); now != unmarked || count("marked") == 0 {
		t.Errorf("%d rows have skipped the trigger, and %d have fired it", now-unmarked, count("marked"))
	}
}
