import { Component, ReactNode } from "react";
import { ApiError, toApiError } from "../api/errors";
import { Failure } from "../components/States";

/** Keeps the sidebar usable when a page fails to render. */
export class ErrorBoundary extends Component<{ children: ReactNode }, { error?: ApiError }> {
  override state: { error?: ApiError } = {};

  static getDerivedStateFromError(thrown: unknown) {
    return { error: toApiError(thrown) };
  }

  override render() {
    const { error } = this.state;
    return error ? <Failure error={error} onRetry={() => location.reload()} /> : this.props.children;
  }
}
