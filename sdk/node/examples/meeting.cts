/** Returns a function whose result resolves once that many tests have called it, so that those tests overlap. */
export function meeting(tests: number): () => Promise<void> {
  let open: () => void;
  const complete = new Promise<void>((resolve) => (open = resolve));
  return () => {
    if (--tests === 0) open();
    return complete;
  };
}
