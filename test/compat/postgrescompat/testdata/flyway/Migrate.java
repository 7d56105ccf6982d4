import org.flywaydb.core.Flyway;

/** Runs the Flyway command in the first argument. For migrate, it prints the number of migrations. */
class Migrate {
  public static void main(String[] args) {
    Flyway flyway = Flyway.configure()
        .dataSource("jdbc:postgresql://127.0.0.1:" + System.getenv("PGPORT") + "/" + System.getenv("PGDATABASE"),
            System.getenv("PGUSER"), System.getenv("PGPASSWORD"))
        .locations("filesystem:flyway/migrations").cleanDisabled(false).load();
    switch (args[0]) {
      case "migrate" -> System.out.println(flyway.migrate().migrationsExecuted);
      case "clean" -> flyway.clean();
      default -> throw new IllegalArgumentException(args[0]);
    }
  }
}
