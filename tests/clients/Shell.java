import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FsShell;
import org.apache.hadoop.util.Tool;
import org.apache.hadoop.util.ToolRunner;

/**
 * Runs many commands in one JVM: `fs ARGS` as `hadoop fs` does, or `wordcount IN OUT`.
 *
 * <p>Each line of the input is a command, with tabs between its words. Its output ends with a zero byte and
 * its exit code.
 */
public class Shell {
  public static void main(String[] arguments) throws Exception {
    System.setErr(System.out);
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] command = line.split("\t", 2);
      Tool tool = command[0].equals("fs") ? new FsShell() : new WordCount();
      int code;
      try {
        code = ToolRunner.run(new Configuration(), tool, command[1].split("\t"));
      } catch (Exception exception) {
        exception.printStackTrace();
        code = 1;
      }
      System.out.println("\0" + code);
    }
    System.exit(0);
  }
}
