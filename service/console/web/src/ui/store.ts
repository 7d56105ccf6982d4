import { useSyncExternalStore } from 'react';

/** Creates a global value, and returns a hook that reads it and a function that sets it. */
export function store<T>(initial: T): [() => T, (next: T) => void] {
  let value = initial;
  const listeners = new Set<() => void>();
  const subscribe = (listener: () => void): (() => void) => {
    listeners.add(listener);
    return () => listeners.delete(listener);
  };
  const useValue = (): T => useSyncExternalStore(subscribe, () => value);
  const set = (next: T): void => {
    value = next;
    for (const listener of listeners) listener();
  };
  return [useValue, set];
}
