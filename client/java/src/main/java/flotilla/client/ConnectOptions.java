package flotilla.client;

import io.grpc.ChannelCredentials;
import io.grpc.InsecureChannelCredentials;
import io.grpc.Metadata;
import io.grpc.TlsChannelCredentials;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Objects;

/** Options of {@link Flotilla#connect}. The defaults suit a cluster without TLS. */
public final class ConnectOptions {
  private static final String PEM_MARK = "-----BEGIN ";

  String ca;
  String tlsName = "flotilla.internal";
  Duration timeout = Duration.ofSeconds(30);
  private String cert;
  private String key;
  private String apiKey = System.getenv("FLOTILLA_API_KEY");
  private boolean apiKeyGiven;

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

  /** Sent with every call; needs TLS. Default: the variable FLOTILLA_API_KEY. Empty: none. */
  public ConnectOptions apiKey(String secret) {
    apiKey = secret;
    apiKeyGiven = true;
    return this;
  }

  /** How long a call is tried before it fails. Default: 30 s. */
  public ConnectOptions timeout(Duration limit) {
    timeout = limit;
    return this;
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

  /** What every call carries. */
  Metadata headers() {
    Metadata headers = new Metadata();
    String secret = apiKey == null ? "" : apiKey.strip();
    if (secret.isEmpty()) {
      return headers;
    }
    if (ca == null) {
      throw new IllegalArgumentException(
          "an API key (apiKey or FLOTILLA_API_KEY) is not sent without TLS; set ConnectOptions.ca");
    }
    if (!secret.matches("[!-~]+")) {
      throw new IllegalArgumentException("the API key has a space or a character that is not ASCII; copy it again");
    }
    if (!apiKeyGiven && cert != null) {
      Brokers.LOG.log(System.Logger.Level.WARNING,
          "FLOTILLA_API_KEY takes precedence over the certificate; unset it, or pass the key as apiKey if that is intended");
    }
    headers.put(Metadata.Key.of("authorization", Metadata.ASCII_STRING_MARSHALLER), "Bearer " + secret);
    return headers;
  }

  private static InputStream pem(String given) throws IOException {
    String text = given.contains(PEM_MARK) ? given : Files.readString(Path.of(given), StandardCharsets.ISO_8859_1);
    if (!text.contains(PEM_MARK)) {
      throw new IllegalArgumentException(given + " is no PEM file");
    }
    return new ByteArrayInputStream(text.substring(text.indexOf(PEM_MARK)).getBytes(StandardCharsets.ISO_8859_1));
  }
}
