// SPDX-License-Identifier: Apache-2.0
// deploy/site puts this before the theme's search worker, together with `LAST_PAGES`, to sort the pages that it finds.
// The theme scores single words, and counts a page's title no more than any heading. So a short section that mentions
// one of the words would outrank the page about the topic. Debian 12's theme has no setting for any of this.
{
  // Lower case words between single spaces, without markup or a plural's s.
  const words = (text) => ` ${text.replace(/<[^>]*>|&#?\w+;/g, '').toLowerCase().replace(/\W+/g, ' ').trim()} `
    .replace(/(\w\w)s /g, '$1 ');
  let phrase = '';

  // A page ranks by the first of these that one of its sections meets. The theme's order decides among equals.
  const FITS = [
    ({ title, isPage }) => isPage && title.startsWith(phrase),
    ({ title, isPage }) => isPage && title.includes(phrase),
    ({ title }) => title.startsWith(phrase),
    ({ title }) => phrase.trim().split(' ').every((word) => title.includes(` ${word} `)),
    ({ text }) => text.includes(phrase),
    () => true,
  ];

  // The design pages and the changelog come behind all pages for users.
  const rank = (results) => {
    const sections = results.map(({ location, title, text }) => (
      { isPage: !location.includes('#'), title: words(title), text: words(text) }));
    const isLast = globalThis.LAST_PAGES.includes(results[0].location.split('#')[0]);
    return FITS.findIndex((fits) => sections.some(fits)) + (isLast ? FITS.length : 0);
  };

  globalThis.addEventListener('message', ({ data: { data } }) => {
    if (typeof data === 'string') phrase = words(data);
  });
  const send = globalThis.postMessage.bind(globalThis);
  globalThis.postMessage = (message) => {
    const ranks = new Map(message.data?.items?.map((page) => [page, rank(page)]));
    message.data?.items?.sort((a, b) => ranks.get(a) - ranks.get(b));
    send(message);
  };
}
