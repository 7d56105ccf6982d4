package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"
)

// functionSchema has two functions of five statements. One only reads, so that no commit hides its cost.
const functionSchema = `
CREATE TABLE wallet (id int PRIMARY KEY, balance bigint NOT NULL);
CREATE TABLE payment (id bigserial PRIMARY KEY, payer int, payee int);
INSERT INTO wallet SELECT g, 1000000 FROM generate_series(0, %d) g;
CREATE FUNCTION pay(payer int, payee int) RETURNS void LANGUAGE plpgsql AS $$
DECLARE funds bigint;
BEGIN
  SELECT balance INTO STRICT funds FROM wallet WHERE id = payer FOR UPDATE;
  IF funds < 1 THEN RAISE 'insufficient funds'; END IF;
  UPDATE wallet SET balance = funds - 1 WHERE id = payer;
  UPDATE wallet SET balance = balance + 1 WHERE id = payee;
  INSERT INTO payment (payer, payee) VALUES (payer, payee);
END $$;
CREATE FUNCTION quote(payer int, payee int) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE funds bigint; held bigint;
BEGIN
  SELECT balance INTO STRICT funds FROM wallet WHERE id = payer;
  IF funds < 1 THEN RAISE 'insufficient funds'; END IF;
  SELECT balance INTO held FROM wallet WHERE id = payee;
  held := coalesce(held, 0) + funds / 10;
  RETURN held;
END $$`

const wallets = 10_000

func (r *oltpRun) loadFunctions(ctx context.Context, db *database) error {
	return db.conn.Exec(ctx, fmt.Sprintf(functionSchema, wallets)).Close()
}

// functions measures the time of a prepared call on one connection.
func (r *oltpRun) functions(ctx context.Context) error {
	wallet := func() []byte { return []byte(strconv.Itoa(rand.N(wallets))) }
	for _, name := range []string{"pay", "quote"} {
		measured, err := r.alternate(r.databases, func(db *database, _ int) (float64, error) {
			_, err := db.conn.Prepare(ctx, "", "SELECT "+name+"($1, $2)", nil)
			began, calls := time.Now(), 0.0
			for ; err == nil && time.Since(began) < r.each/2; calls++ {
				_, err = db.conn.ExecPrepared(ctx, "", [][]byte{wallet(), wallet()}, nil, nil).Close()
			}
			return float64(time.Since(began).Microseconds()) / calls, err
		})
		if err != nil {
			return err
		}
		r.compare("function "+name, "µs", measured)
	}
	return nil
}
