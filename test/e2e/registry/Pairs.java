import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Prints Avro's verdict for each line "READER tab WRITER" of a file: true, false or invalid. */
public class Pairs {
  public static void main(String[] args) throws Exception {
    StringBuilder out = new StringBuilder();
    for (String line : Files.readAllLines(Path.of(args[0]))) {
      out.append(verdict(line.split("\t"))).append('\n');
    }
    Files.writeString(Path.of(args[1]), out);
  }

  static String verdict(String[] pair) {
    Schema reader, writer;
    try {
      reader = new Schema.Parser().parse(pair[0]);
      writer = new Schema.Parser().parse(pair[1]);
    } catch (AvroRuntimeException | NullPointerException e) { // An undefined name causes the latter.
      return "invalid";
    }
    try {
      var type = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType();
      return String.valueOf(type == SchemaCompatibility.SchemaCompatibilityType.COMPATIBLE);
    } catch (AvroRuntimeException e) { // A field matches several through its aliases.
      return "false";
    }
  }
}
