package lake

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/test/fixture"
)

// directReads print the number of rows and the sum of n. They use the variables location, endpoint, key
// and secret.
var directReads = map[string]string{
	"pyiceberg": `
from pyiceberg.table import StaticTable
n = StaticTable.from_metadata(location, {"s3.endpoint": endpoint, "s3.access-key-id": key, "s3.secret-access-key": secret, "s3.region": "us-east-1"}).scan().to_arrow()["n"].to_pylist()
print(len(n), sum(n))`,
	"duckdb": `
import duckdb
duckdb.sql(f"CREATE OR REPLACE SECRET direct (TYPE s3, KEY_ID '{key}', SECRET '{secret}', ENDPOINT '{endpoint[7:]}', USE_SSL false, URL_STYLE 'path', SCOPE 's3://{location.split('/')[2]}')")
print(*duckdb.sql(f"SELECT count(*), coalesce(sum(n), 0) FROM iceberg_scan('{location}')").fetchone())`,
	"spark": `
from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
for name, value in {"s3.impl": "org.apache.hadoop.fs.s3a.S3AFileSystem", "s3a.endpoint": endpoint, "s3a.access.key": key, "s3a.secret.key": secret, "s3a.path.style.access": "true",
        "s3a.aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider"}.items():
    spark.conf.set("fs." + name, value)
for name, value in {"": "org.apache.iceberg.spark.SparkCatalog", ".type": "hadoop", ".warehouse": "unused", ".cache-enabled": "false"}.items():
    spark.conf.set("spark.sql.catalog.default_iceberg" + name, value)
print(*spark.read.format("iceberg").load(location).selectExpr("count(*)", "coalesce(sum(n), 0)").first())`,
}

// testDirect reads a table from its bucket while the server is stopped.
func (l *lake) testDirect() {
	const secretValue = "zz-only-in-row-7"
	t, bucket := l.t, s3test.Start(l.t)
	l.sql(s3test.CreateStorage("direct", bucket.Endpoint, "direct"))
	l.sql(`CREATE TABLE app.direct (id INT PRIMARY KEY, n INT, v TEXT) WITH (storage = 'direct', iceberg = true)`)
	location := l.sql(`SELECT s.place || '/iceberg/' || t.id AS location FROM system.storages s, system.tables t WHERE s.name = 'direct' AND t.name = 'direct'`)["location"]
	folder := strings.TrimPrefix(location, "s3://"+s3test.Bucket+"/")
	content := func(key string) string {
		o, err := bucket.Client.GetObject(t.Context(), s3test.Bucket, key, minio.GetObjectOptions{})
		must(t, err)
		defer o.Close()
		data, _ := io.ReadAll(o) // it may not exist
		return string(data)
	}
	want := func(result string) {
		t.Helper()
		version := l.sql(`SELECT coalesce(max(flush), 0) + (SELECT max(version) FROM system.schema_history WHERE table_id = t.id) AS version
			FROM system.tables t LEFT JOIN system.flushed ON table_id = t.id WHERE name = 'direct' GROUP BY t.id`)["version"]
		for end := time.Now().Add(fixture.Patience); content(folder+"/metadata/version-hint.text") != version; time.Sleep(50 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("version %s is not among %v\n%s", version, bucket.Keys(t, "direct"), l.Output())
			}
		}
		l.Kill()
		variables := fmt.Sprintf("location, endpoint, key, secret = %q, %q, %q, %q", location, bucket.Endpoint, s3test.AccessKey, s3test.SecretKey)
		for _, r := range l.readers {
			if code := directReads[r.engine]; code != "" {
				if got := l.ask(r, map[string]any{"code": variables + code}); got != result+"\n" {
					t.Errorf("%s reads %s, want %s", r.engine, got, result)
				}
			}
		}
		must(t, l.start())
	}
	hasSecret := func() bool {
		return slices.ContainsFunc(bucket.Keys(t, folder), func(key string) bool { return strings.Contains(content(key), secretValue) })
	}
	want("0 0")
	l.job(`INSERT INTO app.direct SELECT i, 1, 'a' FROM range(100) r(i); UPDATE app.direct SET v = '` + secretValue + `' WHERE id = 7; FLUSH TABLE app.direct`)
	l.job(`UPDATE app.direct SET n = 2 WHERE id < 10; DELETE FROM app.direct WHERE id = 99; FLUSH TABLE app.direct`)
	want("99 109")
	if !hasSecret() {
		t.Error("no manifest has the largest value")
	}
	l.job(`PURGE FROM app.direct WHERE id = 7`)
	if hasSecret() {
		t.Error("the metadata has a purged value")
	}
	want("98 107")
	l.job(`ALTER TABLE app.direct DROP COLUMN v; COMPACT TABLE app.direct`)
	want("98 107")

	l.sql(`ALTER TABLE app.direct RESET (iceberg)`)
	l.job(`PURGE FROM app.direct WHERE id = 8`)
	if keys := bucket.Keys(t, folder); len(keys) > 0 {
		t.Errorf("the metadata of a table without the option remains: %v", keys)
	}
	l.sql(`DROP TABLE app.direct; CLEAR DROPPED TABLE app.direct; DROP STORAGE direct; DROP STORAGE direct FORCE`)
}
