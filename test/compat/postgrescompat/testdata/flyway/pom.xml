<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.kalamlog</groupId>
  <artifactId>flyway-test</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>org.flywaydb</groupId>
      <artifactId>flyway-database-postgresql</artifactId>
      <version>11.14.0</version>
    </dependency>
  </dependencies>
</project>
