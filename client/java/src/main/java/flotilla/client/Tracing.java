package flotilla.client;

import com.google.protobuf.ByteString;
import flotilla.v1.Header;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.propagation.TextMapGetter;
import java.util.List;

/** Carries W3C trace context in the headers of records, where OpenTelemetry's API is on the class path. */
final class Tracing {
  static final Runnable NOTHING = () -> { };
  private static final boolean INSTALLED = isInstalled();

  private Tracing() {}

  /** The record with the current span's traceparent, unless it has one already. */
  static flotilla.v1.Record stamp(flotilla.v1.Record record) {
    return INSTALLED && find(record.getHeadersList(), "traceparent") == null ? Api.stamp(record) : record;
  }

  /** Makes the trace in these headers the thread's current one. Returns what undoes that. */
  static Runnable enter(List<Header> headers) {
    return INSTALLED && !headers.isEmpty() ? Api.enter(headers) : NOTHING;
  }

  private static String find(List<Header> headers, String name) {
    for (Header header : headers) {
      if (header.getKey().equals(name)) {
        return header.getValue().toStringUtf8();
      }
    }
    return null;
  }

  private static boolean isInstalled() {
    try {
      Class.forName("io.opentelemetry.api.trace.Span");
      return true;
    } catch (ClassNotFoundException missing) {
      return false;
    }
  }

  /** Everything that names OpenTelemetry's classes. It is loaded only where they exist. */
  private static final class Api implements TextMapGetter<List<Header>> {
    static flotilla.v1.Record stamp(flotilla.v1.Record record) {
      if (!Span.current().getSpanContext().isValid()) {
        return record;
      }
      flotilla.v1.Record.Builder stamped = record.toBuilder();
      W3CTraceContextPropagator.getInstance().inject(Context.current(), stamped,
          (to, name, value) -> to.addHeadersBuilder().setKey(name).setValue(ByteString.copyFromUtf8(value)));
      return stamped.build();
    }

    static Runnable enter(List<Header> headers) {
      Context traced = W3CTraceContextPropagator.getInstance().extract(Context.current(), headers, new Api());
      return traced.makeCurrent()::close;
    }

    @Override
    @SuppressWarnings("deprecation") // abstract in the older versions of the API that a program may have
    public Iterable<String> keys(List<Header> headers) {
      return headers.stream().map(Header::getKey).toList();
    }

    @Override
    public String get(List<Header> headers, String name) {
      return find(headers, name);
    }
  }
}
