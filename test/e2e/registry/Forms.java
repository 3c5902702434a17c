import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import org.apache.avro.Schema;
import org.apache.avro.SchemaNormalization;

/** Prints the fingerprint of the canonical form, or "invalid", for each line of a file: a schema in base64. */
public class Forms {
  public static void main(String[] args) throws Exception {
    StringBuilder out = new StringBuilder();
    for (String line : Files.readAllLines(Path.of(args[0]))) {
      out.append(form(new String(Base64.getDecoder().decode(line), StandardCharsets.UTF_8))).append('\n');
    }
    Files.writeString(Path.of(args[1]), out);
  }

  static String form(String text) {
    try {
      return Long.toHexString(SchemaNormalization.parsingFingerprint64(new Schema.Parser().parse(text)));
    } catch (RuntimeException | StackOverflowError e) { // The parser throws many kinds.
      return "invalid";
    }
  }
}
