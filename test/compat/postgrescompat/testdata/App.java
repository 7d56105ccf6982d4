import java.io.StringReader;
import java.math.BigDecimal;
import java.sql.*;
import java.time.OffsetDateTime;
import java.util.*;
import org.postgresql.PGConnection;

class App {
  interface Step {
    void run(Connection c) throws Exception;
  }

  static void step(String name, Step step) {
    var url = "jdbc:postgresql://127.0.0.1:" + System.getenv("PGPORT") + "/kalam";
    try (var c = DriverManager.getConnection(url, "root", System.getenv("PGPASSWORD"))) {
      step.run(c);
      System.out.println("ok: " + name);
    } catch (Exception e) {
      e.printStackTrace(System.out);
      System.out.println("failed: " + name);
    }
  }

  static void equal(Object got, Object want) {
    if (!want.equals(got)) throw new IllegalStateException("got " + got + ", want " + want);
  }

  static String values(ResultSet rows, String... columns) throws SQLException {
    var all = new StringJoiner(" ");
    while (rows.next()) for (var column : columns) all.add(rows.getString(column));
    return all.toString();
  }

  public static void main(String[] args) {
    var paid = OffsetDateTime.parse("2024-02-29T01:02:03.000004Z");
    step("batches with generated keys", c -> {
      c.createStatement().execute("CREATE TABLE bills (id serial PRIMARY KEY, total numeric(8,2), paid timestamptz, parent int REFERENCES bills)");
      var insert = c.prepareStatement("INSERT INTO bills (total, paid) VALUES (?, ?)", Statement.RETURN_GENERATED_KEYS);
      for (int i = 1; i <= 8; i++) {
        insert.setBigDecimal(1, BigDecimal.valueOf(i, 2));
        insert.setObject(2, paid);
        insert.addBatch();
      }
      insert.executeBatch();
      equal(values(insert.getGeneratedKeys(), "id"), "1 2 3 4 5 6 7 8");
    });
    step("prepared statements", c -> {
      var select = c.prepareStatement("SELECT total, paid FROM bills WHERE id = ANY(?)");
      for (int i = 1; i <= 8; i++) { // the driver changes to binary results after five executions
        select.setObject(1, new int[] {i});
        var rows = select.executeQuery();
        rows.next();
        equal(rows.getObject(1), BigDecimal.valueOf(i, 2));
        equal(rows.getObject(2, OffsetDateTime.class), paid);
      }
    });
    step("savepoints and fetch size", c -> {
      equal(c.getTransactionIsolation(), Connection.TRANSACTION_READ_COMMITTED);
      c.setAutoCommit(false);
      var statement = c.createStatement();
      equal(statement.executeUpdate("DELETE FROM bills WHERE id > 5"), 3);
      var savepoint = c.setSavepoint();
      statement.execute("DELETE FROM bills");
      c.rollback(savepoint);
      statement.setFetchSize(2);
      equal(values(statement.executeQuery("SELECT id FROM bills ORDER BY id"), "id"), "1 2 3 4 5");
      c.commit();
    });
    step("COPY", c -> equal(c.unwrap(PGConnection.class).getCopyAPI().copyIn("COPY bills (total) FROM STDIN", new StringReader("1\n2\n")), 2L));
    step("metadata of results", c -> {
      var meta = c.prepareStatement("SELECT id, total FROM bills").getMetaData();
      equal(List.of(meta.getTableName(1), meta.isAutoIncrement(1), meta.getScale(2)), List.of("bills", true, 2));
    });
    step("of tables", c -> {
      equal(values(c.getMetaData().getTables(null, "public", "%", new String[] {"TABLE"}), "TABLE_NAME"), "bills");
      equal(values(c.getMetaData().getColumns(null, "public", "bills", "%"), "TYPE_NAME"), "serial numeric timestamptz int4");
    });
    step("of keys", c -> {
      equal(values(c.getMetaData().getImportedKeys(null, "public", "bills"), "FKCOLUMN_NAME", "PKCOLUMN_NAME"), "parent id");
      equal(values(c.getMetaData().getPrimaryKeys(null, "public", "bills"), "COLUMN_NAME"), "id");
      equal(values(c.getMetaData().getIndexInfo(null, "public", "bills", true, true), "INDEX_NAME", "COLUMN_NAME"), "bills_pkey id");
    });
  }
}
