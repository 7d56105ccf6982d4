package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"
)

var sysbenchRate = regexp.MustCompile(`transactions:\s+\d+\s+\(([\d.]+) per sec`)

func (r *oltpRun) loadSysbench(ctx context.Context, db *database) error {
	_, err := r.runSysbench(ctx, db, "oltp_read_write", "prepare")
	return err
}

// sysbench draws keys uniformly. By default, most requests would go to 1% of the rows.
func (r *oltpRun) sysbench(ctx context.Context) error {
	for _, script := range []string{"oltp_read_only", "oltp_read_write"} {
		if !r.oltp.match.MatchString(script) {
			continue
		}
		measured, err := r.alternate(r.databases, func(db *database, turn int) (float64, error) {
			out, err := r.runSysbench(ctx, db, fmt.Sprintf("--threads=%d", oltpClients), fmt.Sprintf("--rand-seed=%d", turn+1),
				fmt.Sprintf("--time=%.0f", max(1, r.each.Seconds()/2)), script, "run")
			if err != nil {
				return 0, err
			}
			found := sysbenchRate.FindStringSubmatch(out)
			if found == nil {
				return 0, fmt.Errorf("sysbench reports no rate:\n%s", out)
			}
			rate, err := strconv.ParseFloat(found[1], 64)
			return rate, errors.Join(err, db.rest(ctx))
		})
		if err != nil {
			return err
		}
		r.compare(script, "transactions/s", measured)
	}
	return nil
}

func (r *oltpRun) runSysbench(ctx context.Context, db *database, args ...string) (string, error) {
	c, err := pgconn.ParseConfig(db.url)
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "sysbench", "--db-driver=pgsql", "--pgsql-host="+c.Host, fmt.Sprintf("--pgsql-port=%d", c.Port),
		"--pgsql-user="+c.User, "--pgsql-db="+c.Database, fmt.Sprintf("--table-size=%d", r.oltp.rows), "--rand-type=uniform")
	cmd.Args = append(cmd.Args, args...)
	out, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return "", errors.New("sysbench is not installed: apt-get install sysbench")
	}
	if err != nil {
		return "", fmt.Errorf("sysbench: %w\n%.2000s", err, out)
	}
	return string(out), nil
}
