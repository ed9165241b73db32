import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.sql.Timestamp;

/** The JDBC driver of Postgres, as it is, against the server whose port is the first argument. */
public class Jdbc {
    static void expect(String found, String expected) {
        if (!found.equals(expected)) {
            throw new AssertionError(found + " is not " + expected);
        }
    }

    /** The rows of an answer, their values separated by commas; only some columns if they are given. */
    static String rows(ResultSet rows, int... columns) throws SQLException {
        StringBuilder text = new StringBuilder();
        int count = columns.length == 0 ? rows.getMetaData().getColumnCount() : columns.length;
        while (rows.next()) {
            for (int place = 0; place < count; place++) {
                text.append(rows.getString(columns.length == 0 ? place + 1 : columns[place]));
                text.append(place + 1 < count ? "," : ";");
            }
        }
        return text.toString();
    }

    public static void main(String[] arguments) throws Exception {
        String url = "jdbc:postgresql://127.0.0.1:" + arguments[0] + "/alluvium";
        try (Connection connection = DriverManager.getConnection(url, "ada", "")) {
            Statement statement = connection.createStatement();
            statement.execute("CREATE TABLE j (id bigint PRIMARY KEY, name text, price numeric(10,2), at timestamp)");
            connection.setAutoCommit(false);
            PreparedStatement insert = connection.prepareStatement("INSERT INTO j VALUES (?, ?, ?, ?)");
            for (int number = 0; number < 20; number++) {
                insert.setLong(1, number);
                insert.setString(2, "n" + number);
                insert.setBigDecimal(3, new BigDecimal("1.25"));
                insert.setTimestamp(4, Timestamp.valueOf("2024-01-02 03:04:05"));
                insert.addBatch();
            }
            expect("" + insert.executeBatch().length, "20");
            connection.commit();

            PreparedStatement select = connection.prepareStatement(
                "SELECT id, name, price, at FROM j WHERE id < ? AND name <> ? ORDER BY id");
            select.setInt(1, 3);
            select.setString(2, "n1");
            expect(rows(select.executeQuery()), "0,n0,1.25,2024-01-02 03:04:05;2,n2,1.25,2024-01-02 03:04:05;");
            // After some uses the driver names the statement, and asks for bytes.
            PreparedStatement count = connection.prepareStatement("SELECT count(*) FROM j WHERE id > ?");
            for (int number = 0; number < 8; number++) {
                count.setLong(1, number);
                expect(rows(count.executeQuery()), (19 - number) + ";");
            }
            statement.setFetchSize(3);
            expect("" + rows(statement.executeQuery("SELECT id FROM j ORDER BY id")).length(), "50");
            connection.commit();
            connection.setAutoCommit(true);

            DatabaseMetaData catalog = connection.getMetaData();
            expect(rows(catalog.getTables(null, null, "j", new String[] {"TABLE"}), 2, 3, 4), "public,j,TABLE;");
            expect(rows(catalog.getColumns(null, null, "j", null), 4, 6, 18),
                "id,int8,NO;name,text,YES;price,numeric,YES;at,timestamp,YES;");
            expect(rows(catalog.getPrimaryKeys(null, null, "j"), 4, 5), "id,1;");
            expect(rows(catalog.getImportedKeys(null, null, "j")), "");
            connection.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
            expect("" + connection.getTransactionIsolation(), "" + Connection.TRANSACTION_SERIALIZABLE);
            connection.setTransactionIsolation(Connection.TRANSACTION_REPEATABLE_READ);
            PreparedStatement text = connection.prepareStatement("SELECT ?, id FROM j WHERE id = 1");
            text.setString(1, "x");
            expect(rows(text.executeQuery()), "x,1;");
            // The key is listed as an index that is not unique.
            expect(rows(catalog.getIndexInfo(null, null, "j", false, false)), "null,public,j,t,null,j_pkey,3,1,id,A,0,0,null;");
            if (!rows(catalog.getTypeInfo(), 1).contains("int8;")) {
                throw new AssertionError("there is no int8");
            }

            Statement slow = connection.createStatement();
            slow.setQueryTimeout(1);
            try {
                slow.executeQuery("SELECT count(*) FROM generate_series(1, 1000000) a, generate_series(1, 1000000) b"
                    + " WHERE a.value * b.value % 7 = 3");
                throw new AssertionError("it was not cancelled");
            } catch (SQLException cancelled) {
                expect(cancelled.getSQLState(), "57014");
            }
            try {
                slow.executeUpdate("INSERT INTO j (id) SELECT count(*) FROM generate_series(1, 1000000) a,"
                    + " generate_series(1, 1000000) b WHERE a.value * b.value % 7 = 3");
                throw new AssertionError("it was not cancelled");
            } catch (SQLException cancelled) {
                // Where the server saw its Sync in time it ran alone, and nobody says that it did nothing.
                boolean isGivenUp = "57014".equals(cancelled.getSQLState()) || "40003".equals(cancelled.getSQLState());
                expect(isGivenUp + "", "true");
            }
            expect(rows(statement.executeQuery("SELECT count(*) FROM j")), "20;");
            expect(rows(statement.executeQuery("SELECT 1")), "1;");
        }
        System.out.println("all is well");
    }
}
