// SPDX-License-Identifier: Apache-2.0
// Draws the diagrams of a page. Mermaid is large, so pages without a diagram do not load it.
if (document.querySelector('.diagram')) {
  const script = document.createElement('script');
  script.src = new URL('mermaid.tiny.js', document.currentScript.src);
  script.onload = () => globalThis.mermaid.run({ querySelector: '.diagram' });
  document.head.append(script);
}
