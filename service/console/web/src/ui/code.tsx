import { Check, Copy } from 'lucide-react';
import { type ReactNode, useRef, useState } from 'react';
import { IconButton } from './controls';

/** Preformatted text with a button that copies it. */
export function Code({ label, children }: { label: string; children: string }): ReactNode {
  const [copied, setCopied] = useState(false);
  const text = useRef<HTMLPreElement>(null);
  async function copy(): Promise<void> {
    try {
      await navigator.clipboard.writeText(children);
      setCopied(true);
    } catch {
      // A page that is loaded from another machine without TLS has no clipboard API.
      if (text.current) getSelection()?.selectAllChildren(text.current);
      setCopied(document.execCommand('copy'));
    }
  }
  return (
    <div className="code">
      <pre ref={text}>{children}</pre>
      <IconButton
        icon={copied ? Check : Copy}
        label={copied ? 'Copied' : `Copy ${label}`}
        onClick={copy}
        onBlur={() => setCopied(false)}
      />
    </div>
  );
}
