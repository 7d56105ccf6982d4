import java.sql.*;
import java.util.*;

/** Prints what DatabaseMetaData reports about schema.sql. */
class Metadata {
  static void print(ResultSet rows) throws SQLException {
    var lines = new TreeSet<String>();
    while (rows.next()) {
      var line = new StringJoiner("|");
      for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) {
        if (!Set.of("CARDINALITY", "PAGES").contains(rows.getMetaData().getColumnLabel(i).toUpperCase())) {
          line.add(rows.getString(i));
        }
      }
      lines.add(line.toString());
    }
    lines.forEach(System.out::println);
  }

  public static void main(String[] args) throws SQLException {
    String url = "jdbc:postgresql://127.0.0.1:" + System.getenv("PGPORT") + "/kalam";
    try (Connection c = DriverManager.getConnection(url, "root", System.getenv("PGPASSWORD"))) {
      DatabaseMetaData m = c.getMetaData();
      print(m.getSchemas());
      print(m.getTables(null, "public", "%", null));
      print(m.getColumns(null, "public", "%", "%"));
      print(m.getTablePrivileges(null, "public", "orders"));
      print(m.getColumnPrivileges(null, "public", "customers", "name"));
      print(m.getFunctions(null, "public", "%"));
      print(m.getProcedures(null, "public", "%"));
      print(m.getProcedureColumns(null, "public", "%", "%"));
      print(m.getUDTs(null, "public", "%", new int[] {Types.DISTINCT}));
      for (String table : List.of("customers", "orders")) {
        print(m.getPrimaryKeys(null, "public", table));
        print(m.getImportedKeys(null, "public", table));
        print(m.getExportedKeys(null, "public", table));
        print(m.getIndexInfo(null, "public", table, false, true));
        print(m.getBestRowIdentifier(null, "public", table, 0, false));
      }
      ResultSetMetaData r = c.createStatement().executeQuery("SELECT id, mood FROM customers").getMetaData();
      System.out.println(List.of(r.getTableName(1), r.isAutoIncrement(1), r.isNullable(2), r.getColumnTypeName(2)));
      System.out.println(List.of(m.getTypeInfo().next(), m.getCatalogs().next(), m.getSQLKeywords().contains("vacuum"),
          m.getMaxColumnNameLength(), m.getDefaultTransactionIsolation()));
    }
  }
}
