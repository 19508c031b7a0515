package flotilla.client;

/** Thrown by a {@link Worker}'s handler: the job can never succeed, and becomes a dead letter at once. */
public final class RejectException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** The dead letter has the message. */
  public RejectException(String message) {
    super(message);
  }
}
