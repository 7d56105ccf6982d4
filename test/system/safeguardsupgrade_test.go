package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

func TestUpgradeFromSafeguards(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "safeguards")
	k.start()
	_, err := k.server.SQL(t.Context(), `CREATE TABLE acc.later (id INT PRIMARY KEY);
		INSERT INTO payments (account, event_id) VALUES ('ann', 'e1'), ('ann', 'e2') ON CONFLICT (event_id) DO NOTHING;
		INSERT INTO codes (code) VALUES ('ab ') ON CONFLICT DO NOTHING`)
	must(t, err)
	shows(t, k.server, map[string]string{
		`SELECT * FROM purged ORDER BY id`:                                     `[[1,null],[3,9]]`,
		`SELECT _offset FROM CHANGES(purged) ORDER BY 1`:                       `[[1],[2],[3],[4]]`,
		`SELECT id FROM CHANGES(purged_view) WHERE _op = 'delete'`:             `[[2]]`,
		`SELECT state FROM system.jobs WHERE kind = 'repair'`:                  `[["completed"]]`,
		`SELECT version, event_id FROM payments ORDER BY 1`:                    `[[1,"e1"],[2,"e2"]]`,
		`SELECT code, doc->>'t', doc->>'u', raw::TEXT FROM codes`:              `[["ab","20.0","1.0","[1.50]"]]`,
		`SELECT j::TEXT FROM parsed`:                                           `[["2.0"]]`,
		`SELECT id < 2000 FROM system.tables WHERE name = 'later'`:             `[[true]]`,
		`EXECUTE AS USER 'acc_auditor' (SELECT count(*) FROM CHANGES(acc.c))`:  `[[2]]`,
		`EXECUTE AS USER 'acc_reader' (SELECT count(*) FROM acc.c, acc.later)`: `[[0]]`,
	})
	for _, sql := range []string{`EXECUTE AS USER 'acc_reader' (SELECT count(*) FROM CHANGES(acc.c))`, `DELETE FROM codes`} {
		if _, err := k.server.SQL(t.Context(), sql); err == nil {
			t.Errorf("%s succeeded", sql)
		}
	}
	k.halt()
	k.verify()
}
