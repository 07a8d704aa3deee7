// Uses a mesh through PostgreSQL's JDBC driver.
//
// It shows a batch of inserts in a transaction, a rollback, parameters, rows fetched in
// pieces, the columns and keys of a table, and an error's SQLSTATE.
//
//   mvn dependency:copy -Dartifact=org.postgresql:postgresql:42.7.7 -DoutputDirectory=.
//   shoal dev --postgres -- java -cp postgresql-42.7.7.jar examples/jdbc/Orders.java

import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.Date;
import java.sql.DriverManager;
import java.sql.SQLException;

public class Orders {
    public static void main(String[] args) throws SQLException {
        var env = System.getenv();
        var url = "jdbc:postgresql://" + env.get("PGHOST") + ":" + env.get("PGPORT") + "/" + env.get("PGDATABASE");
        try (var db = DriverManager.getConnection(url, env.get("PGUSER"), env.get("PGPASSWORD"));
                var statement = db.createStatement()) {
            statement.execute("CREATE SCHEMA stationery");
            statement.execute(
                    "CREATE TABLE stationery.orders (id int PRIMARY KEY, item text, price numeric(8, 2), day date)");

            db.setAutoCommit(false);
            insertOrders(db);
            db.commit();

            System.out.println("deleted, and rolled back: " + statement.executeUpdate("DELETE FROM stationery.orders"));
            db.rollback();

            printTotals(db);
            printColumns(db);
            printKeys(db);
            try {
                statement.executeQuery("SELECT colour FROM stationery.orders");
            } catch (SQLException error) {
                System.out.println("no such column: " + error.getSQLState());
            }
        }
    }

    static void insertOrders(Connection db) throws SQLException {
        try (var insert = db.prepareStatement("INSERT INTO stationery.orders VALUES (?, ?, ?, ?)")) {
            for (int id = 1; id <= 100; id++) {
                insert.setInt(1, id);
                insert.setString(2, new String[] {"pen", "ink", "paper"}[id % 3]);
                insert.setBigDecimal(3, BigDecimal.valueOf(25L * id, 2));
                insert.setDate(4, Date.valueOf("2026-01-" + (1 + id % 7)));
                insert.addBatch();
            }
            System.out.println("inserted: " + insert.executeBatch().length);
        }
    }

    static void printTotals(Connection db) throws SQLException {
        var sql = "SELECT day, item, sum(price) FROM stationery.orders WHERE day = ? GROUP BY day, item ORDER BY item";
        try (var query = db.prepareStatement(sql)) {
            // Without a fetch size, or outside a transaction, the driver holds all rows in memory.
            query.setFetchSize(2);
            for (int day = 1; day <= 7; day++) {
                query.setDate(1, Date.valueOf("2026-01-" + day));
                try (var rows = query.executeQuery()) {
                    while (rows.next()) {
                        System.out.println(rows.getDate(1) + " " + rows.getString(2) + " " + rows.getBigDecimal(3));
                    }
                }
            }
        }
    }

    static void printColumns(Connection db) throws SQLException {
        try (var tables = db.getMetaData().getTables(null, "stationery", "%", new String[] {"TABLE"})) {
            while (tables.next()) {
                var table = tables.getString("TABLE_NAME");
                try (var columns = db.getMetaData().getColumns(null, "stationery", table, "%")) {
                    while (columns.next()) {
                        System.out.printf("%s.%s %s, nullable: %s%n", table, columns.getString("COLUMN_NAME"),
                                columns.getString("TYPE_NAME"), columns.getString("IS_NULLABLE"));
                    }
                }
            }
        }
    }

    static void printKeys(Connection db) throws SQLException {
        try (var key = db.getMetaData().getPrimaryKeys(null, "stationery", "orders")) {
            while (key.next()) {
                System.out.println("primary key: " + key.getInt("KEY_SEQ") + " " + key.getString("COLUMN_NAME"));
            }
        }
        try (var index = db.getMetaData().getIndexInfo(null, "stationery", "orders", true, true)) {
            while (index.next()) {
                System.out.printf("index %s: %s %s%n", index.getString("INDEX_NAME"), index.getString("COLUMN_NAME"),
                        index.getString("ASC_OR_DESC"));
            }
        }
    }
}
