// SPDX-License-Identifier: Apache-2.0
// Gives TypeDoc's pages the manual's icon, and a link back to it. TypeDoc's own options need absolute URLs.
{
  const link = (tag, path, properties) => Object.assign(document.createElement(tag),
    { href: new URL(`../../${path}`, document.currentScript.src), ...properties });
  document.head.append(link('link', 'assets/images/favicon.png', { rel: 'icon' }));
  document.querySelector('#tsd-toolbar-links').append(link('a', 'index.html', { textContent: 'Manual' }));
}
