// An ETL job in Java: raw JSON to partitioned Parquet, a table and a report.
//
//     shoal dev -n 3 --spark -- examples/spark/java.sh examples/spark/Etl.java lake
//
// Nothing in it is Shoal's: Apache Spark prints the same, which is in `Etl.java.out`.

import static org.apache.spark.sql.functions.*;

import java.util.List;
import org.apache.spark.sql.Column;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.RowFactory;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.expressions.Window;
import org.apache.spark.sql.types.StructType;

public class Etl {
    public static void main(String[] args) throws Exception {
        String lake = args[0];
        try (SparkSession spark = SparkSession.builder().getOrCreate()) {
            // What another system would have delivered: orders, some of them without a quantity.
            Column id = col("id");
            spark.range(60_000)
                    .select(
                            id.as("order"),
                            id.multiply(id).mod(11).as("product"),
                            date_add(lit("2026-01-01"), id.mod(90).cast("int")).as("day"),
                            when(id.mod(40).notEqual(0), id.mod(6).plus(1)).as("quantity"))
                    .write().mode("overwrite").json(lake + "/raw/orders");
            Dataset<Row> orders = spark.read().json(lake + "/raw/orders");
            orders.printSchema();

            List<Row> prices = List.of(
                    RowFactory.create(0, "tea", 3.5), RowFactory.create(1, "bread", 2.25), RowFactory.create(4, "oil", 9.0));
            Dataset<Row> products = spark.createDataFrame(prices, StructType.fromDDL("id int, name string, price double"));
            orders.na().fill(1L, new String[] {"quantity"})
                    .join(products, orders.col("product").equalTo(products.col("id")))
                    .select(col("name"), month(col("day")).as("month"), expr("quantity * price").as("amount"))
                    .write().mode("overwrite").partitionBy("month").parquet(lake + "/sales");

            spark.sql("CREATE DATABASE IF NOT EXISTS shop");
            spark.read().parquet(lake + "/sales")
                    .groupBy("name", "month").agg(sum("amount").as("amount"), count(lit(1)).as("orders"))
                    .write().mode("overwrite").saveAsTable("shop.sales");
            System.out.println(spark.catalog().tableExists("shop.sales"));
            spark.table("shop.sales")
                    .withColumn("so_far", sum("amount").over(Window.partitionBy("name").orderBy("month")))
                    .orderBy(col("name").desc(), col("month"))
                    .show();
            for (Row row : spark.sql("SELECT name, sum(orders) FROM shop.sales GROUP BY 1 ORDER BY 2, 1").collectAsList()) {
                System.out.println(row.getString(0) + ": " + row.getLong(1));
            }
        }
    }
}
