package flotilla.client;

import io.grpc.ChannelCredentials;
import io.grpc.InsecureChannelCredentials;
import io.grpc.TlsChannelCredentials;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.Callable;

/** Options of {@link Flotilla#connect}. The defaults suit a cluster without TLS. */
public final class ConnectOptions {
  private static final String PEM_MARK = "-----BEGIN ";

  String ca;
  String tlsName = "flotilla.internal";
  Duration timeout = Duration.ofSeconds(30);
  private String cert;
  private String key;
  // Null: not given.
  private String apiKey;
  private String tokenFile;
  private Callable<String> tokenCallback;
  private String rack;

  /** {@code apiKey} may be empty, and {@code jwt} may be null. At most one is set. */
  record Credential(String apiKey, JwtSource jwt) {}

  /** Turns TLS on: the certificate of the authority that signed the brokers', as a file's name or as PEM text. */
  public ConnectOptions ca(String fileOrPem) {
    ca = fileOrPem;
    return this;
  }

  /** This client's certificate and its key (PKCS #8), each as a file's name or as PEM text. */
  public ConnectOptions certificate(String certFileOrPem, String keyFileOrPem) {
    cert = Objects.requireNonNull(certFileOrPem, "the certificate");
    key = Objects.requireNonNull(keyFileOrPem, "the key");
    return this;
  }

  /** The name in the brokers' certificates. Default: the name that {@code flotilla cert} writes. */
  public ConnectOptions tlsName(String name) {
    tlsName = name;
    return this;
  }

  /**
   * Sent with every call. Empty: none. Set at most one of apiKey, tokenFile and tokenCallback. Each needs TLS. The
   * default is the variable FLOTILLA_API_KEY, or else FLOTILLA_TOKEN_FILE.
   */
  public ConnectOptions apiKey(String secret) {
    apiKey = Objects.requireNonNullElse(secret, "");
    return this;
  }

  /** The name of a file with an identity provider's JWT. It is read for each login and renewal. Empty: none. */
  public ConnectOptions tokenFile(String file) {
    tokenFile = Objects.requireNonNullElse(file, "");
    return this;
  }

  /** Returns an identity provider's JWT. It is called for each login and renewal, on a thread of the client. */
  public ConnectOptions tokenCallback(Callable<String> callback) {
    tokenCallback = callback;
    return this;
  }

  /** How long a call is tried before it fails. Default: 30 s. */
  public ConnectOptions timeout(Duration limit) {
    timeout = limit;
    return this;
  }

  /** This client's rack, as in node.rack. Consumers and readers fetch from a node in it. Default: FLOTILLA_RACK. Empty: none. */
  public ConnectOptions rack(String name) {
    rack = Objects.requireNonNullElse(name, "");
    return this;
  }

  /** From the options, or else from the environment. */
  String checkedRack() {
    String name = rack != null ? rack : System.getenv().getOrDefault("FLOTILLA_RACK", "").strip();
    if (!name.matches("[A-Za-z0-9._-]{0,249}")) {
      throw new IllegalArgumentException(
          "'" + name + "' is not a valid rack (rack or FLOTILLA_RACK); use at most 249 letters, digits, '.', '_', '-'");
    }
    return name;
  }

  ChannelCredentials credentials() {
    if (ca == null) {
      if (cert != null) {
        throw new IllegalArgumentException("a certificate needs TLS; set ConnectOptions.ca, too");
      }
      return InsecureChannelCredentials.create();
    }
    try {
      TlsChannelCredentials.Builder tls = TlsChannelCredentials.newBuilder().trustManager(pem(ca));
      return (cert == null ? tls : tls.keyManager(pem(cert), pem(key))).build();
    } catch (IOException failure) {
      throw new IllegalArgumentException("a file for TLS cannot be read: " + failure, failure);
    }
  }

  /** From the options, or else from the environment. */
  Credential credential() {
    String secret = Objects.requireNonNullElse(apiKey, "").strip();
    String file = Objects.requireNonNullElse(tokenFile, "");
    String variable = null;
    if (apiKey == null && tokenFile == null && tokenCallback == null) {
      secret = System.getenv().getOrDefault("FLOTILLA_API_KEY", "").strip();
      variable = secret.isEmpty() ? "FLOTILLA_TOKEN_FILE" : "FLOTILLA_API_KEY";
      file = secret.isEmpty() ? System.getenv().getOrDefault(variable, "") : "";
    }
    int given = (secret.isEmpty() ? 0 : 1) + (file.isEmpty() ? 0 : 1) + (tokenCallback == null ? 0 : 1);
    if (given == 0) {
      return new Credential("", null);
    }
    if (given > 1) {
      throw new IllegalArgumentException("give only one of apiKey, tokenFile and tokenCallback");
    }
    if (ca == null) {
      String what = secret.isEmpty()
          ? "a token (tokenFile, tokenCallback or FLOTILLA_TOKEN_FILE)" : "an API key (apiKey or FLOTILLA_API_KEY)";
      throw new IllegalArgumentException(what + " is not sent without TLS; set ConnectOptions.ca");
    }
    if (!secret.matches("[!-~]*")) {
      throw new IllegalArgumentException("the API key has a space or a character that is not ASCII; copy it again");
    }
    if (file.matches("(?s)\\s*eyJ[\\w-]+\\.[\\w-]+\\..*")) { // errors name the file
      throw new IllegalArgumentException("tokenFile or FLOTILLA_TOKEN_FILE is a JWT; give the path of a file that contains it");
    }
    if (variable != null && cert != null) {
      Brokers.LOG.log(System.Logger.Level.WARNING,
          "{0} takes precedence over the certificate; unset it, or pass {1} if that is intended",
          variable, secret.isEmpty() ? "the path as tokenFile" : "the key as apiKey");
    }
    if (tokenCallback != null) {
      return new Credential("", JwtSource.ofCallback(tokenCallback));
    }
    return new Credential(secret, file.isEmpty() ? null : JwtSource.ofFile(Path.of(file)));
  }

  private static InputStream pem(String given) throws IOException {
    String text = given.contains(PEM_MARK) ? given : Files.readString(Path.of(given), StandardCharsets.ISO_8859_1);
    if (!text.contains(PEM_MARK)) {
      throw new IllegalArgumentException(given + " is no PEM file");
    }
    return new ByteArrayInputStream(text.substring(text.indexOf(PEM_MARK)).getBytes(StandardCharsets.ISO_8859_1));
  }
}
