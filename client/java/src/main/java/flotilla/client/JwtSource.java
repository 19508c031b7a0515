package flotilla.client;

import flotilla.v1.Retry;
import io.grpc.Status;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.concurrent.Callable;

/** Where an identity provider's JWT comes from. */
interface JwtSource {
  /** Throws UNAUTHENTICATED, with the cause. */
  String read();

  static JwtSource ofFile(Path path) {
    String source = "the token file " + path;
    return () -> {
      try {
        return jwtIn(new String(Files.readAllBytes(path), StandardCharsets.UTF_8), source);
      } catch (IOException failure) {
        throw unauthenticated(source + " cannot be read: " + (failure instanceof NoSuchFileException ? "no such file" : failure));
      }
    };
  }

  static JwtSource ofCallback(Callable<String> callback) {
    return () -> {
      String text;
      try {
        text = callback.call();
      } catch (Exception | Error failure) { // an Error would end the login's thread
        throw unauthenticated("the token callback failed: " + failure);
      }
      return jwtIn(text == null ? "" : text, "the result of the token callback");
    };
  }

  private static String jwtIn(String text, String source) {
    String jwt = text.replaceFirst("^\uFEFF", "").strip();
    if (jwt.contains("\0")) {
      throw unauthenticated(source + " is in UTF-16; save it as UTF-8");
    }
    if (jwt.isEmpty()) {
      throw unauthenticated(source + " is empty");
    }
    if (!jwt.matches("[!-~]+")) {
      throw unauthenticated(source + " has a space, a line break or a character that is not ASCII; it must be only the JWT");
    }
    return jwt;
  }

  private static FlotillaException unauthenticated(String message) {
    return new FlotillaException("UNAUTHENTICATED", Status.Code.UNAUTHENTICATED, Retry.RETRY_NEVER, message);
  }
}
