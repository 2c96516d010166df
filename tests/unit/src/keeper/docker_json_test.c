#include "keeper/docker_json.h"

#include <criterion/criterion.h>
#include <string.h>

Test(docker_json, only_unsupported_escapes_are_replaced)
{
	char text[] = "[\"\\u0000 \\\\u0000 \\ud800 \\udc00 \\ud83d\\ude00\", 1, null]";
	json_t *list = docker_json_list(text, strlen(text));

	cr_assert_eq(json_array_size(list), 3);
	cr_expect_str_eq(json_string_value(json_array_get(list, 0)),
		"\ufffd \\u0000 \ufffd \ufffd \U0001f600");
	json_decref(list);
}

Test(docker_json, a_truncated_list_is_rejected)
{
	char text[] = " [ {\"Id\": \"a\"} , {} ]";

	for (size_t n = 0; n <= strlen(text); n++) {
		json_t *list = docker_json_list(text, n);

		cr_expect_eq(list != NULL, n == strlen(text), "%zu bytes", n);
		json_decref(list);
	}
}

Test(docker_json, the_container_of_a_hook_is_left_out)
{
	char text[] = "[{\"Labels\": {\"com.docker.compose.hook\": \"pre_start\"}},"
		      " {\"Id\": \"a\", \"Labels\": {\"com.docker.compose.hook\": \"\"}}]";
	json_t *list = docker_json_list(text, strlen(text));

	cr_assert_eq(json_array_size(list), 1);
	cr_expect_not_null(json_object_get(json_array_get(list, 0), "Id"));
	json_decref(list);
}
