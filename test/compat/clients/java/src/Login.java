import java.util.Properties;
import javax.security.auth.callback.Callback;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerTokenCallback;

/** Configures the driver's TLS and SASL settings from the environment. */
final class Login {
    private static final String MODULES = "org.apache.kafka.common.security.";

    private Login() { }

    static void addTo(Properties p) {
        String mechanism = System.getenv("SASL_MECHANISM");
        if (System.getenv("TLS_CA") != null) {
            p.put("security.protocol", mechanism == null ? "SSL" : "SASL_SSL");
            p.put("ssl.truststore.type", "PEM");
            p.put("ssl.truststore.location", System.getenv("TLS_CA"));
        }
        if (System.getenv("TLS_CERTIFICATE") != null) {
            p.put("ssl.keystore.type", "PEM");
            p.put("ssl.keystore.location", System.getenv("TLS_CERTIFICATE"));
        }
        if (mechanism == null) {
            return;
        }
        p.put("sasl.mechanism", mechanism);
        if (mechanism.equals("OAUTHBEARER")) {
            p.put("sasl.jaas.config", MODULES + "oauthbearer.OAuthBearerLoginModule required;");
            p.put("sasl.login.callback.handler.class", Token.class.getName());
            return;
        }
        p.put("sasl.jaas.config", MODULES + (mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule")
            + " required username=" + quoted(System.getenv("SASL_USERNAME")) + " password=" + quoted(System.getenv("SASL_PASSWORD")) + ";");
    }

    private static String quoted(String text) {
        return '"' + text.replace("\\", "\\\\").replace("\"", "\\\"") + '"';
    }

    /** Provides the OAUTHBEARER token in SASL_TOKEN. */
    public static final class Token implements AuthenticateCallbackHandler, OAuthBearerToken {
        private static final long LIFETIME_MILLIS = 3_600_000;
        private final long start = System.currentTimeMillis();

        @Override
        public void configure(java.util.Map<String, ?> configs, String mechanism, java.util.List<javax.security.auth.login.AppConfigurationEntry> jaas) { }

        @Override
        public void handle(Callback[] callbacks) {
            for (Callback c : callbacks) {
                if (c instanceof OAuthBearerTokenCallback) {
                    ((OAuthBearerTokenCallback) c).token(this);
                }
            }
        }

        @Override
        public void close() { }

        @Override
        public String value() {
            return System.getenv("SASL_TOKEN");
        }

        @Override
        public java.util.Set<String> scope() {
            return java.util.Collections.emptySet();
        }

        @Override
        public long lifetimeMs() {
            return start + LIFETIME_MILLIS;
        }

        @Override
        public String principalName() {
            return "driver";
        }

        @Override
        public Long startTimeMs() {
            return start;
        }
    }
}
