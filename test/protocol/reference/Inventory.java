import java.util.Map;
import java.util.TreeMap;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.message.ApiMessageType.ListenerType;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Prints the APIs and the configuration keys of the Kafka broker on the class path, one on each line. */
public class Inventory {
    public static void main(String[] args) {
        for (ApiKeys api : ApiKeys.values()) {
            if (api.inScope(ListenerType.BROKER)) {
                api.toApiVersionForApiResponse(false, ListenerType.BROKER).ifPresent(v ->
                    System.out.printf("api %s %d %d-%d%n", api.name, v.apiKey(), v.minVersion(), v.maxVersion()));
            }
        }
        print("broker", KafkaConfig.configDef().configKeys());
        print("group", GroupConfig.CONFIG_DEF.configKeys());
        print("topic", LogConfig.configKeys());
    }

    static void print(String kind, Map<String, ConfigDef.ConfigKey> keys) {
        for (ConfigDef.ConfigKey key : new TreeMap<>(keys).values()) {
            String line = kind + " " + key.name;
            // The defaults of some broker keys depend on the machine.
            if (!kind.equals("broker") && key.hasDefault() && key.defaultValue != null) {
                line += " =" + ConfigDef.convertToString(key.defaultValue, key.type);
            }
            System.out.println(line);
        }
    }
}
