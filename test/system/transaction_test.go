package system

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestKillTransactions kills the server while clients transfer money between accounts and record
// each transfer in the same transaction. After each restart, no transfer is partially applied, no
// acknowledged transfer is missing, and no constraint is violated.
func TestKillTransactions(t *testing.T) {
	t.Parallel()
	const rounds, clients = 4, 4
	k, seed := newKillRig(t), seed.Of(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	k.start()
	k.sql(`CREATE SCHEMA bank; CREATE TABLE bank.accounts (id INTEGER PRIMARY KEY, balance BIGINT NOT NULL CHECK (balance >= 0));
		CREATE TABLE bank.notes (id TEXT PRIMARY KEY, account INTEGER, n BIGINT);
		INSERT INTO bank.accounts SELECT range, 100 FROM range(8)`)
	var acknowledged atomic.Int64
	for round := range rounds {
		var load sync.WaitGroup
		for c := range clients {
			random := rand.New(rand.NewPCG(seed, uint64(round*clients+c+1)))
			load.Go(func() { k.transfer(random, fmt.Sprintf("%d-%d", round, c), &acknowledged) })
		}
		// Run the load for a random duration.
		time.Sleep(time.Duration(100+rnd.IntN(400)) * time.Millisecond)
		k.server.Kill()
		load.Wait()
		k.verify()
		k.start()
		got := k.sql(`SELECT sum(balance)::BIGINT, min(balance) >= 0 FROM bank.accounts;
			SELECT count(*) FROM bank.accounts a WHERE balance <> 100 + (SELECT coalesce(sum(n), 0) FROM bank.notes WHERE account = a.id);
			SELECT count(*) FROM bank.notes`)
		if sum, fine, wrong := string(got[0].Rows[0][0]), string(got[0].Rows[0][1]), string(got[1].Rows[0][0]); sum != "800" || fine != "true" || wrong != "0" {
			t.Fatalf("round %d: the sum is %s, no account below zero: %s, accounts that differ from their notes: %s", round, sum, fine, wrong)
		}
		var notes int64
		if _, err := fmt.Sscan(string(got[2].Rows[0][0]), &notes); err != nil || notes < 2*acknowledged.Load() || notes%2 != 0 {
			t.Fatalf("round %d: %d notes of %d acknowledged transfers (%v)", round, notes, acknowledged.Load(), err)
		}
	}
	if acknowledged.Load() == 0 {
		t.Error("no transfer was acknowledged: the load did not run")
	}
}

// transfer transfers money until the server exits. A transfer that would overdraw an account is
// rejected entirely.
func (k *killRig) transfer(random *rand.Rand, name string, acknowledged *atomic.Int64) {
	for i := 0; ; i++ {
		from, n := random.IntN(8), 1+random.IntN(60)
		to := (from + 1 + random.IntN(7)) % 8
		_, err := k.server.SQL(k.t.Context(), fmt.Sprintf(`BEGIN;
			INSERT INTO bank.notes VALUES ('%[1]s-%[2]d-a', %[3]d, -%[5]d), ('%[1]s-%[2]d-b', %[4]d, %[5]d);
			UPDATE bank.accounts SET balance = balance + %[5]d WHERE id = %[4]d;
			UPDATE bank.accounts SET balance = balance - %[5]d WHERE id = %[3]d;
			COMMIT`, name, i, from, to, n))
		if err == nil {
			acknowledged.Add(1)
			continue
		}
		select {
		case <-k.server.Exited():
			return
		default:
		}
	}
}
