#include "ctl/stat_csv.h"

#include <criterion/criterion.h>

Test(stat_csv, cells_get_the_type_of_their_column)
{
	char text[] = "# pxname,qcur,scur,last_chk,\n"
		      "80,1,2,\"a, \"\"b\"\"\nc\",\n"
		      "web,,,,\n";
	json_t *rows = stat_csv_read(text);
	json_t *expected = json_pack("[{s:s,s:i,s:s},{s:s}]", "pxname", "80", "scur", 2, "last_chk",
		"a, \"b\"\\x0ac", "pxname", "web");

	cr_expect(json_equal(rows, expected));
	json_decref(rows);
	json_decref(expected);
}

Test(stat_csv, incomplete_text_is_refused)
{
	char texts[][32] = {"", "web,\n", "# pxname,", "# pxname,\nweb,", "# pxname,\nweb\n",
		"# pxname,\n\"web,\n"};

	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
		cr_expect_null(stat_csv_read(texts[i]), "text %zu", i);
}
