"""Line charts as SVG."""

import pathlib

WIDTH, HEIGHT, MARGIN, COLOURS = 640, 300, 60, ["#3b6ea5", "#c2571a", "#4a8a4a"]

# With more points than this, a curve has no dots, and the marks on the horizontal axis are evenly spaced.
FEW = 10


def draw(file, title, across, curves):
    """`curves` maps names to points. Both axes begin at zero."""
    right, top = (max(point[axis] for points in curves.values() for point in points) * 1.05 for axis in (0, 1))
    place = lambda x, y: (MARGIN + x / right * (WIDTH - 2 * MARGIN), HEIGHT - MARGIN - y / top * (HEIGHT - 2 * MARGIN))
    text = lambda x, y, words, more='text-anchor="middle"': f'<text x="{x:.0f}" y="{y:.0f}" {more}>{words}</text>'
    marks = lambda end: [float(f"{end / 1.05 * part / 4:.2g}") for part in range(5)]
    bottom, first = HEIGHT - MARGIN, next(iter(curves.values()))
    parts = [f'<rect width="{WIDTH}" height="{HEIGHT}" fill="#fff"/>', text(WIDTH / 2, 24, title), text(WIDTH / 2, bottom + 40, across)]
    parts.append(f'<path d="M{MARGIN},{MARGIN} V{bottom} H{WIDTH - MARGIN}" fill="none" stroke="#888"/>')
    parts += [text(place(x, 0)[0], bottom + 18, f"{x:,.0f}") for x in ([x for x, _ in first] if len(first) <= FEW else marks(right))]
    parts += [text(MARGIN - 6, place(0, y)[1] + 4, f"{y:,g}", 'text-anchor="end"') for y in marks(top)]
    for index, (name, points) in enumerate(curves.items()):
        placed, colour = [place(*point) for point in points], COLOURS[index % len(COLOURS)]
        parts.append(f'<polyline points="{" ".join(f"{x:.1f},{y:.1f}" for x, y in placed)}" fill="none" stroke="{colour}" stroke-width="1.5"/>')
        parts += [f'<circle cx="{x:.1f}" cy="{y:.1f}" r="2.5" fill="{colour}"/>' for x, y in placed if len(points) <= FEW]
        parts.append(text(MARGIN + 10 + 130 * index, MARGIN - 14, name, f'fill="{colour}"'))
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" font-family="sans-serif" font-size="11">'
    pathlib.Path(file).write_text("\n".join([head, *parts, "</svg>\n"]))
