# chart.awk: draws the "midge / Go" column of Markdown tables as SVG bars, on a logarithmic scale.
#
# Reads every table that has such a column. If there are several, the first heading of each stands above its bars. If a
# table also has a "metric" column, only the rows of rates are drawn. A cell such as "4.2 to 4.8" is drawn at its first
# number and labelled with its whole text.
function trim(s) { gsub(/^[ `]+|[ `]+$/, "", s); return s }
function xml(s) { gsub(/&/, "\\&amp;", s); gsub(/</, "\\&lt;", s); return s }
function x(r) { return left + int((log(r) / log(2) - low) * width / (high - low) + 0.5) }

BEGIN { FS = "|"; low = -1; high = 1; width = 440 }
!/^\|/ { column = 0; next }
!column {
    metric = 0
    for (i = 2; i < NF; i++) {
        if (trim($i) == "midge / Go") column = i
        if (trim($i) == "metric") metric = i
    }
    if (column) { name[++n] = trim($2); is_heading[n] = 1; tables++ }
    next
}
$column + 0 > 0 && (!metric || trim($metric) == "rate") {
    name[++n] = trim($2); label[n] = trim($column); ratio[n] = $column + 0
    if (length(name[n]) > longest) longest = length(name[n])
    while (2 ^ low > ratio[n]) low--
    while (2 ^ high < ratio[n]) high++
}
END {
    left = 20 + 7 * longest; first = tables > 1 ? 1 : 2; height = 70 + (n - first + 1) * 26
    printf "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%d\" height=\"%d\"", left + width + 80, height
    print " font-family=\"sans-serif\" font-size=\"13\">"
    print "<rect width=\"100%\" height=\"100%\" fill=\"white\"/>"
    printf "<text x=\"%d\" y=\"22\" font-weight=\"bold\">Throughput of midge (Go server = 1)</text>\n", left
    for (p = low; p <= high; p++) {
        at = x(2 ^ p)
        printf "<line x1=\"%d\" y1=\"32\" x2=\"%d\" y2=\"%d\" stroke=\"%s\"/>", at, at, height - 28, (p ? "#ddd" : "#444")
        printf "<text x=\"%d\" y=\"%d\" text-anchor=\"middle\" fill=\"#666\">%s</text>\n", at, height - 10,
            (p < 0 ? "1/" 2 ^ -p : 2 ^ p)
    }
    for (i = first; i <= n; i++) {
        y = 38 + (i - first) * 26; faster = ratio[i] >= 1
        if (is_heading[i]) {
            printf "<text x=\"10\" y=\"%d\" font-weight=\"bold\">%s</text>\n", y + 16, xml(name[i])
            continue
        }
        from = x(faster ? 1 : ratio[i]); to = x(faster ? ratio[i] : 1)
        printf "<text x=\"%d\" y=\"%d\" text-anchor=\"end\">%s</text>", left - 10, y + 14, xml(name[i])
        printf "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"18\" fill=\"%s\"/>", from, y, to - from + 1,
            (faster ? "#3a7d44" : "#b5483a")
        printf "<text x=\"%d\" y=\"%d\">%s</text>\n", to + 6, y + 14, xml(label[i])
    }
    print "</svg>"
}
