// SPDX-License-Identifier: Apache-2.0
// deploy/site appends this to the theme's search worker, together with `LAST_PAGES`. It moves the design pages and
// the changelog behind the pages for users. Debian 12's theme has no setting for the weight of a page.
{
  const send = globalThis.postMessage.bind(globalThis);
  const isLast = ([result]) => Number(globalThis.LAST_PAGES.includes(result.location.split('#')[0]));
  globalThis.postMessage = (message) => {
    message.data?.items?.sort((a, b) => isLast(a) - isLast(b));
    send(message);
  };
}
