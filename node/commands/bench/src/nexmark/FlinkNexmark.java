import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichFlatMapFunction;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.connector.datagen.source.GeneratorFunction;
import org.apache.flink.formats.avro.AvroRowDataDeserializationSchema;
import org.apache.flink.formats.avro.AvroRowDataSerializationSchema;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.table.runtime.typeutils.InternalTypeInfo;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.logical.utils.LogicalTypeParser;
import org.apache.flink.util.Collector;

/**
 * Runs queries over Nexmark's events in Flink, for `shoal bench nexmark` to compare with.
 *
 * <p>The arguments are a folder with the events, and the parallelism. A line of standard input is a query as JSON text.
 * Its answer is a line of JSON with the seconds and the sums of the result. Events are decoded from Avro and results
 * are encoded, as between two topics, but all stays in memory.
 */
public final class FlinkNexmark {
  static final Map<String, String> SETTINGS = Map.of(
      "rest.bind-address", "127.0.0.1",
      "jobmanager.bind-host", "127.0.0.1",
      "taskmanager.bind-host", "127.0.0.1",
      "taskmanager.memory.managed.size", "512m",
      "pipeline.object-reuse", "true",
      "table.exec.mini-batch.enabled", "true",
      "table.exec.mini-batch.allow-latency", "2s",
      "table.exec.mini-batch.size", "50000");

  record Events(RowType type, List<byte[]> records) {}

  // The tasks run in this JVM, and so see these.
  static final Map<String, Events> EVENTS = new HashMap<>();
  static final Map<Long, String> SIDE_INPUT = new HashMap<>();
  static final AtomicLong FIRST_EVENT_NANOS = new AtomicLong();
  static volatile Summary result;

  public static void main(String[] args) throws Exception {
    for (String source : List.of("person", "auction", "bid")) {
      EVENTS.put(source, load(Path.of(args[0], source + ".tsv")));
    }
    for (long key = 0; key < 10_000; key++) {
      SIDE_INPUT.put(key, Long.toString(key));
    }
    var json = new ObjectMapper();
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      run(json.readValue(line, String.class), Integer.parseInt(args[1]));
      System.out.println(json.writeValueAsString(result));
    }
  }

  /** The first line has the type of the rows. */
  static Events load(Path file) throws Exception {
    try (var lines = Files.newBufferedReader(file)) {
      var type = (RowType) LogicalTypeParser.parse(lines.readLine(), FlinkNexmark.class.getClassLoader());
      var events = new Events(type, new ArrayList<>());
      var encoder = new AvroRowDataSerializationSchema(type);
      encoder.open(null);
      for (String line; (line = lines.readLine()) != null; ) {
        String[] texts = line.split("\t", -1);
        Object[] values = new Object[texts.length];
        Arrays.setAll(values, at -> switch (type.getTypeAt(at).getTypeRoot()) {
          case BIGINT -> Long.valueOf(texts[at]);
          case VARCHAR -> StringData.fromString(texts[at]);
          default -> TimestampData.fromEpochMillis(Long.parseLong(texts[at]) / 1000);
        });
        events.records.add(encoder.serialize(GenericRowData.of(values)));
      }
      return events;
    }
  }

  // Only toRetractStream gives changes in Flink's internal form, without the cost of a conversion.
  @SuppressWarnings("deprecation")
  static void run(String query, int parallelism) throws Exception {
    var job = StreamExecutionEnvironment.createLocalEnvironment(parallelism, Configuration.fromMap(SETTINGS));
    var tables = StreamTableEnvironment.create(job);
    tables.createTemporaryFunction("side_input", SideInput.class);
    EVENTS.forEach((name, events) -> {
      var type = InternalTypeInfo.of(events.type);
      var decoder = new AvroRowDataDeserializationSchema(events.type, type);
      GeneratorFunction<Long, RowData> read = number -> {
        if (FIRST_EVENT_NANOS.get() == 0) {
          FIRST_EVENT_NANOS.compareAndSet(0, System.nanoTime());
        }
        return decoder.deserialize(EVENTS.get(name).records.get(number.intValue()));
      };
      var source = new DataGeneratorSource<>(read, events.records.size(), type);
      var timed = Schema.newBuilder().watermark("date_time", "date_time - INTERVAL '4' SECOND").build();
      tables.createTemporaryView(name, job.fromSource(source, WatermarkStrategy.noWatermarks(), name), timed);
    });
    var answer = tables.sqlQuery(query);
    var type = (RowType) answer.getResolvedSchema().toPhysicalRowDataType().getLogicalType();
    tables.toRetractStream(answer, InternalTypeInfo.of(type)).flatMap(new Output(type));
    result = new Summary(type.getFieldCount());
    FIRST_EVENT_NANOS.set(0);
    job.execute();
  }

  /** The table that q13 joins. */
  public static final class SideInput extends ScalarFunction {
    public String eval(Long key) {
      return SIDE_INPUT.get(key);
    }
  }

  /** For each column, the sum of its numbers, and that of their squares. A text counts there by its length. */
  public static final class Summary {
    public double seconds;
    public long rows;
    public final double[] sums;
    public final double[] squares;

    Summary(int columns) {
      sums = new double[columns];
      squares = new double[columns];
    }

    synchronized void add(Summary part) {
      seconds = (System.nanoTime() - FIRST_EVENT_NANOS.get()) / 1e9;
      rows += part.rows;
      Arrays.setAll(sums, at -> sums[at] + part.sums[at]);
      Arrays.setAll(squares, at -> squares[at] + part.squares[at]);
    }
  }

  /** Encodes each new row, and sums up those that are not taken back. */
  static final class Output extends RichFlatMapFunction<Tuple2<Boolean, RowData>, Boolean> {
    final AvroRowDataSerializationSchema encoder;
    final RowData.FieldGetter[] getters;
    transient Summary part;

    Output(RowType type) {
      encoder = new AvroRowDataSerializationSchema(type);
      getters = new RowData.FieldGetter[type.getFieldCount()];
      Arrays.setAll(getters, at -> type.getTypeAt(at).is(LogicalTypeFamily.DATETIME)
          ? row -> null
          : RowData.createFieldGetter(type.getTypeAt(at), at));
    }

    @Override
    public void open(OpenContext context) throws Exception {
      encoder.open(null);
      part = new Summary(getters.length);
    }

    @Override
    public void flatMap(Tuple2<Boolean, RowData> change, Collector<Boolean> nowhere) {
      int sign = change.f0 ? 1 : -1;
      if (change.f0) {
        encoder.serialize(change.f1);
      }
      part.rows += sign;
      for (int at = 0; at < getters.length; at++) {
        Object field = getters[at].getFieldOrNull(change.f1);
        Object value = field instanceof DecimalData decimal ? decimal.toBigDecimal() : field;
        if (value instanceof Number number) {
          double real = number.doubleValue();
          part.sums[at] += sign * real;
          part.squares[at] += sign * real * real;
        } else if (value instanceof StringData text) {
          part.squares[at] += sign * Math.pow(text.toString().length(), 2);
        }
      }
    }

    @Override
    public void close() {
      result.add(part);
    }
  }
}
