import js from "@eslint/js";
import ts from "typescript-eslint";

export default [
  js.configs.recommended,
  ...ts.configs.recommended,
  // The package is CommonJS, and loads OpenTelemetry only where it is installed.
  { rules: { "@typescript-eslint/no-require-imports": ["error", { allowAsImport: true, allow: ["^@opentelemetry/api$"] }] } },
];
